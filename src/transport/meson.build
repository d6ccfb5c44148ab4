# The links of a shard know no socket: the simulator has them, too.
links_sources = files('peers.c', 'peers_frames.c', 'peers_in.c', 'peers_missed.c')
links_lib = static_library('links', links_sources, include_directories: inc, dependencies: [shard_state_dep])
links_dep = declare_dependency(link_with: links_lib, dependencies: [shard_state_dep], include_directories: inc)

transport_lib = static_library('transport', 'exchange.c', 'handshake.c', 'join.c', 'peering.c', 'sock.c',
    'targets.c',
    c_args: ['-DLOCKER_VERSION="@0@"'.format(meson.project_version())],
    include_directories: inc, dependencies: [links_dep, io_dep, lookup_dep])
transport_dep = declare_dependency(link_with: transport_lib, dependencies: [links_dep, io_dep, lookup_dep],
    include_directories: inc)
