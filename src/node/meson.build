# What an installed library exports is compiled into it; the rest comes out of the rooms' archives.
option_sources = files('cgroup.c', 'config.c', 'config_table.c', 'config_peers.c', 'config_tls.c', 'options.c', 'values.c')
node_lib = static_library('node', option_sources, 'certificates.c', 'config_state.c', 'configuration.c', 'control.c', 'door.c', 'door_priority.c', 'durable.c',
    'errand.c', 'health.c', 'kept.c', 'lease_file.c', 'limits.c', 'mail.c', 'newcomers.c', 'node.c',
    'peer_tls.c', 'ports.c', 'replaced.c', 'restart.c', 'state_file.c', 'state_writer.c', 'thread.c', 'thread_mark.c', 'tls_files.c', 'users.c', 'version.c', 'voting.c',
    c_args: ['-DLOCKER_VERSION="@0@"'.format(meson.project_version())],
    include_directories: inc, dependencies: [transport_dep, shard_dep, membership_dep, tls_dep, threads])
# For the fuzzer of options, which needs no more of a node.
options_dep = declare_dependency(sources: option_sources, dependencies: [acl_dep, tls_dep, wire_dep, base_dep],
    include_directories: inc)
node_dep = declare_dependency(link_with: node_lib,
    dependencies: [transport_dep, shard_dep, membership_dep, tls_dep, threads], include_directories: inc)

liblockernode = both_libraries('lockernode', files('calls.c', 'embed.c', 'questions.c') + api_sources,
    include_directories: inc, dependencies: [node_dep],
    gnu_symbol_visibility: 'hidden', link_args: ['-Wl,--exclude-libs,ALL'],
    version: meson.project_version(), soversion: '0', install: true)
liblockernode_dep = declare_dependency(link_with: liblockernode.get_shared_lib(), include_directories: include_directories('../../include'))
# For lockerd and for tests, which look inside.
liblockernode_inside_dep = declare_dependency(link_with: liblockernode.get_static_lib(),
    dependencies: [node_dep], include_directories: inc)
install_headers('../../include/locker/node.h', subdir: 'locker')
import('pkgconfig').generate(liblockernode, name: 'locker-node', filebase: 'locker-node',
    description: 'a node of locker, a distributed lock service, inside a program')
