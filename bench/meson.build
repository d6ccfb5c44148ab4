libm = cc.find_library('m', required: false)
# Every load generator here is this program with another load or other workloads.
generator = files('locker_bench.c', 'options.c', 'histogram.c', 'stats.c', 'meter.c', 'pace.c')
load = files('load.c', 'direct.c', 'loop.c', 'secure.c', 'zipf.c', 'speak_resp.c')
load_deps = [io_dep, tls_dep, wire_dep, base_dep, threads, libm]

locker_bench = executable('locker-bench', generator, load, 'workloads.c',
    dependencies: load_deps, include_directories: inc, install: true)

floor_server = executable('floor-server', 'floor_server.c', 'loop.c',
    dependencies: [io_dep, base_dep], include_directories: inc)

executable('engine_bench', 'engine_bench.c',
    dependencies: [engine_dep, wire_dep, base_dep], include_directories: inc)

executable('embedded_bench', 'embedded_bench.c', dependencies: [liblockernode_inside_dep, threads])
election_crowd = executable('election-crowd', 'election_crowd.c', dependencies: [liblocker_dep])
executable('client-stalls', 'client_stalls.c', dependencies: [liblocker_dep, threads])
executable('lock-waiters', 'lock_waiters.c', dependencies: [liblocker_dep])

executable('shard_bench', 'shard_bench.c', 'shards.c',
    dependencies: [shard_dep, engine_dep, wire_dep, base_dep], include_directories: inc)
login_crowd = executable('login-crowd', 'login_crowd.c',
    dependencies: [tls_dep, wire_dep, base_dep], include_directories: inc)

# For the package build, which does without a profile where this fails.
training = executable('training', 'training.c', 'shards.c', build_by_default: false,
    dependencies: [shard_dep, engine_dep, wire_dep, base_dep], include_directories: inc)
test('training', training, args: '3', suite: 'build')
test('training_threads', training, args: '1x2', suite: 'build')

# For bench/compare only.
nghttp2 = dependency('libnghttp2', method: 'pkg-config', required: false)
if nghttp2.found()
    executable('rival-bench', generator, load, 'rivals.c', 'speak_etcd.c', 'speak_zookeeper.c',
        dependencies: load_deps + nghttp2, include_directories: inc)
endif
hiredis = dependency('hiredis', required: false)
if hiredis.found()
    executable('redlock-bench', generator, 'redlock.c',
        dependencies: [base_dep, threads, hiredis], include_directories: inc)
endif
