liblocker_sources = files('ask.c', 'borrow.c', 'call.c', 'client.c', 'clock.c', 'conn.c', 'descriptor.c', 'direct.c', 'election.c', 'encrypt.c', 'follow.c', 'greeting.c', 'guard.c', 'linger.c', 'lock.c', 'lock_calls.c', 'names.c', 'observer.c',
    'outcome.c', 'overtake.c', 'path.c', 'pulse.c', 'pushes.c', 'raw.c', 'request.c', 'secure.c', 'standing.c', 'stream.c', 'submit.c', 'surplus.c', 'timer.c', 'address.c') + api_sources
# What is not marked as part of the interface stays inside, also of the rooms below.
liblocker = both_libraries('locker', liblocker_sources,
    include_directories: inc, dependencies: [lookup_dep, tls_dep, wire_dep, base_dep, threads],
    gnu_symbol_visibility: 'hidden', link_args: ['-Wl,--exclude-libs,ALL'],
    version: meson.project_version(), soversion: '0', install: true)
liblocker_dep = declare_dependency(link_with: liblocker.get_shared_lib(),
    include_directories: include_directories('../../include'), version: meson.project_version())
meson.override_dependency('locker', liblocker_dep)
# For tests, which look inside, and for the program locker, which then needs no library to run.
liblocker_inside_dep = declare_dependency(link_with: liblocker.get_static_lib(),
    dependencies: [lookup_dep, tls_dep, wire_dep, base_dep, threads], include_directories: inc)
install_headers('../../include/locker/locker.h', subdir: 'locker')
import('pkgconfig').generate(liblocker, description: 'client library of locker, a distributed lock service')
