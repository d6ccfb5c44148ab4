# Real processes on the loopback. One test per file; each uses a loopback address of its own, so
# they may run side by side, but those whose load would disturb the others run alone. The limits are
# for what hangs: a test that a machine made begin anew has time for it.
library_programs = []
foreach t : ['lock_shell', 'many_locks']
    library_programs += executable(t, t + '.c', dependencies: [liblocker_dep])
endforeach
library_programs += executable('holders',
    files('holders/elections.c', 'holders/keys.c', 'holders/locks.c', 'holders/main.c', 'holders/watchers.c'),
    dependencies: [liblocker_dep])
library_programs += shared_module('hung_disk', 'hung_disk.c', name_prefix: '', dependencies: dependency('dl'),
    override_options: ['b_sanitize=none'])
wraps = '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=aligned_alloc,--wrap=strdup,--wrap=pthread_create'
foreach t : [[locker, [liblocker_inside_dep, acl_dep]], [lockerd, [http_dep, liblockernode_inside_dep]]]
    library_programs += executable('scarce_' + t[0].name(), 'scarce.c', dependencies: [t[1], threads],
        objects: t[0].extract_all_objects(recursive: false), link_args: [static_sanitizers, wraps])
endforeach
# Somebody else's client; without it its tests are skipped.
hiredis = dependency('hiredis', required: false)
if hiredis.found()
    library_programs += executable('hiredis_shell', 'hiredis_shell.c', dependencies: hiredis)
endif
# The longest first, and at the end those that run alone.
# With a fourth element: only these classes of the file; with a fifth: is it left out?
foreach t : [
    ['tls_clients', 360, true, ['Changes'], not openssl.found()],
    ['run', 480, true],
    ['elect', 360, true],
    ['run_storm', 360, true],
    ['library', 360, true],
    ['hung_disk', 360, true],
    ['netns', 360, true, ['Changes', 'Vanished']],
    ['max_lease', 360, true],
    ['terminal', 240, true],
    ['membership', 600, true, ['Members', 'BadInput', 'CommandLine']],
    ['http', 360, true],
    ['stuck_changes', 360, true],
    ['restarts', 360, true],
    ['state_files', 360, true],
    ['other_clients', 360, true],
    ['tls_library', 360, true, [], not openssl.found()],
    ['tls_clients', 360, true, ['Crowds'], not openssl.found()],
    ['tls_clients', 360, true, ['Ports', 'Streams', 'OtherClients', 'ClientCertificates', 'Tickets', 'Start'],
        not openssl.found()],
    ['single_faults', 360, true],
    ['bad_input', 360, true],
    ['cli', 360, true],
    ['cli_replicas', 360, true],
    ['scarce', 360, true],
    ['failures', 360, true],
    ['addresses', 360, true],
    ['users', 360, true],
    ['tls_nodes', 360, true, ['WhoGetsIn', 'Start'], not openssl.found()],
    ['tls_nodes', 360, true, ['Unasked'], not openssl.found()],
    ['tls_renewals', 360, true, [], not openssl.found()],
    ['replicas', 600, true, ['Reads', 'Log']],
    ['saved_leases', 360, true],
    ['containers', 120, true],
    ['nodes_check', 360, true],
    ['outside_coordinator', 360, true],
    ['top', 360, true],
    ['looking', 360, true],
    ['leases', 360, true],
    ['lines', 360, true],
    ['io', 360, true],
    ['deployment', 360, true],
    ['operations', 360, true],
    ['endings', 360, true],
    ['redis_locks', 360, true],
    ['lost_memory', 360, true],
    ['server', 360, true],
    ['full_master', 360, true],
    ['linger', 360, true],
    ['late_links', 360, true],
    ['instruments', 360, true],
    ['commands', 360, true],
    ['service', 360, true],
    ['names', 360, true],
    ['bench', 360, true],
    ['bench_faults', 360, true],
    ['bench_checks', 360, true],
    ['examples', 360, true],
    ['embedded', 360, true],
    ['upgrade_check', 600, true],
    ['upgrade_replicas', 600, true],
    ['upgrade', 600, false],
    ['tls_nodes', 600, false, ['UnderLoad'], not openssl.found()],
    ['tls_clients', 360, false, ['Floods'], not openssl.found()],
    ['contention', 360, false],
    ['elections', 360, false],
    ['nemesis', 600, false],
    ['netns', 600, false, ['Namespaces']],
    ['replicas', 600, false, ['Costs']],
    ['membership', 600, false, ['UnderLoad']],
]
    if t.get(4, false)
        continue
    endif
    classes = t.length() > 3 ? t[3] : []
    name = 'cluster_' + t[0] + (classes == [] ? '' : '_' + classes[0].to_lower())
    test(name, python, args: [files('test_' + t[0] + '.py')] + classes, suite: 'cluster',
        timeout: t[1], is_parallel: t[2],
        depends: [lockerd, locker, locker_bench, floor_server, library_programs, examples, election_crowd,
                  login_crowd],
        env: {'LOCKERD': lockerd.full_path(), 'LOCKER_CLI': locker.full_path(),
              'LOCKER_BENCH': locker_bench.full_path(),
              'LIBRARY_PROGRAMS': meson.current_build_dir(), 'EXAMPLES': examples_dir,
              'NPM_CLIENTS': meson.project_source_root() / 'build-npm',
              'ELECTION_CROWD': election_crowd.full_path(), 'LOGIN_CROWD': login_crowd.full_path(),
              # Sixty programs import the harness: it is compiled once, and not into the source tree.
              'PYTHONDONTWRITEBYTECODE': '', 'PYTHONPYCACHEPREFIX': meson.current_build_dir() / 'pycache'})
endforeach
