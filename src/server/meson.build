lockerd = executable('lockerd', 'lockerd.c', 'notify.c', 'reload.c', 'signals.c', dependencies: [http_dep, liblockernode_inside_dep],
    include_directories: inc, link_args: static_sanitizers, install: true)
