# Built here, where scripts and people look for it.
locker = executable('locker', cli_sources,
    dependencies: [liblocker_inside_dep, acl_dep, threads], include_directories: inc, link_args: static_sanitizers,
    c_args: '-DLOCKER_VERSION="' + meson.project_version() + '"', install: true)

# Debian's first: tools/install_deps installs modules for it, and it is faster than one of pyenv.
python = find_program('/usr/bin/python3', 'python3')
test('layers', python, args: [files('check_layers.py'), meson.project_source_root(), '--objects', meson.project_build_root()],
    depends: [lockerd, locker, liblocker.get_shared_lib(), liblockernode.get_shared_lib()], suite: 'lint', timeout: 60)
test('headers', python, args: [files('check_headers.py'), meson.project_source_root(), cc.cmd_array()],
    suite: 'lint', timeout: 120)
test('format', find_program('check_format'), suite: 'lint', timeout: 120)

manuals = files('man/locker.1', 'man/lockerd.8')
completion = files('completion/locker')
install_man(manuals)
install_data(completion, install_dir: get_option('datadir') / 'bash-completion' / 'completions')
test('manuals', python, args: [files('man/check_manuals.py'), locker, lockerd, manuals, completion],
    suite: 'lint')

subdir('examples')
