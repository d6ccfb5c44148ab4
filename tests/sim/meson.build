# The deterministic simulator (protocol.md 5.1): whole clusters of real engines and shards in one thread.
# Which code a seed was found with; asked at every build.
sim_commit = vcs_tag(command: ['git', 'describe', '--always', '--dirty', '--exclude', '*'], fallback: 'unknown',
    input: 'commit.h.in', output: 'commit.h')
sim_files = files('change.c', 'check.c', 'choices.c', 'client.c', 'copies.c', 'disk.c', 'drill.c', 'epochs.c', 'faults.c', 'history.c', 'lemmas.c',
    'linear.c', 'linear_steps.c', 'liveness.c', 'mutants.c', 'net.c', 'node.c', 'observers.c', 'old_file.c', 'probe.c', 'releases/present.c', 'saved.c',
    'shard_node.c', 'sim.c', 'spaced.c', 'trace.c', 'upgrades.c', 'world.c')
node_files = ['membership/members.c', 'membership/members_change.c', 'membership/members_plan.c', 'node/restart.c']
node_sources = []
foreach name : node_files
    node_sources += files('../../src' / name)
endforeach
broken_args = ['-include', meson.current_source_dir() / 'mutant.h', '-DLOCKER_MUTANTS']
# The first release, for mixed clusters. It is not under test itself: no sanitizers, no warnings.
first_folder = meson.current_build_dir() / 'first'
unpacked = run_command(python, files('releases/unpack.py'), meson.project_source_root(), first_folder, check: false)
has_first = unpacked.returncode() == 0
if not has_first
    message('No simulation of mixed clusters: ' + unpacked.stderr().strip())
endif
first_sources = has_first ? [unpacked.stdout().strip().split('\n'), 'releases/first.c'] : ['releases/no_first.c']
first_args = has_first ? ['-w', '-iquote', first_folder, '-include', first_folder / 'names.h'] : []
first_options = ['b_sanitize=none', 'b_lto=false', 'b_pgo=off', 'optimization=1']
first_lib = static_library('first', first_sources, c_args: first_args, override_options: first_options, include_directories: inc)
# The same for both programs.
sim_objects = static_library('simulator', sim_files, sim_commit, c_args: broken_args,
    dependencies: [shard_dep, engine_dep, wire_dep, base_dep], include_directories: inc).extract_all_objects(recursive: false)
sim = executable('sim', node_sources, objects: sim_objects, link_with: first_lib, link_args: static_sanitizers,
    dependencies: [shard_dep, engine_dep, wire_dep, base_dep], include_directories: inc)
# The engine and what decides when a node votes, with switches that break one rule each: mutants.patch.
broken_names = node_files
foreach name : engine_files
    broken_names += 'engine' / name
endforeach
broken_outputs = []
foreach name : broken_names
    broken_outputs += name.underscorify().substring(0, -2) + '.c'
endforeach
broken_sources = custom_target('broken_rules', output: broken_outputs,
    command: [files('break_rules.py'), files('mutants.patch'), meson.project_source_root() / 'src', '@OUTDIR@', broken_names],
    depend_files: [files('mutants.patch'), engine_sources, node_sources])
# What is broken here is not taken out of the libraries. A judge has to find it, so it needs no sanitizers.
sim_mutants = executable('sim_mutants', broken_sources, objects: sim_objects, link_with: first_lib,
    c_args: broken_args + '-fno-sanitize=all',
    dependencies: [shard_dep, engine_dep, wire_dep, base_dep], include_directories: inc, link_args: static_sanitizers)
test('sim_engine', sim, args: ['--level', 'engine', '--seed', '1', '--runs', '25', '--events', '30000'],
    suite: 'sim', timeout: 300)
test('sim_shard', sim, args: ['--level', 'shard', '--seed', '1', '--runs', '12', '--events', '20000'],
    suite: 'sim', timeout: 300)
# A single master answers in the step that brings a request; it has to be the answer that others wait for.
test('sim_alone', sim, args: ['--nodes', '1', '--level', 'engine', '--twice', '--seed', '1', '--runs', '12', '--events', '20000'],
    suite: 'sim', timeout: 300)
test('sim_at_once', sim, args: ['--nodes', '1', '--level', 'shard', '--twice', '--seed', '1', '--runs', '8', '--events', '20000'],
    suite: 'sim', timeout: 300)
test('sim_shorten', sim, args: ['--level', 'engine', '--shorten', '--seed', '1', '--runs', '20', '--events', '20000'],
    suite: 'sim', timeout: 300)
test('sim_regrants', sim, args: ['--level', 'engine', '--regrants', '--seed', '1', '--runs', '15', '--events', '20000'],
    suite: 'sim', timeout: 300)
test('sim_observers', sim, args: ['--level', 'engine', '--observers', '--seed', '1', '--runs', '10', '--events', '20000'],
    suite: 'sim', timeout: 300)
test('sim_room', sim, args: ['--level', 'engine', '--sizes', '--full', '--seed', '1', '--runs', '15', '--events', '20000'],
    suite: 'sim', timeout: 300)
test('sim_routes', sim, args: ['--level', 'engine', '--drill', 'routes', '--seed', '1', '--runs', '15', '--events', '20000'],
    suite: 'sim', timeout: 300)
if has_first
    test('sim_mixed', sim, args: ['--mixed', '--seed', '1', '--runs', '30', '--events', '20000'], suite: 'sim', timeout: 300)
endif
# Rules that are broken are missed, and so are clocks that go wrong beyond their bound.
test('sim_mutants_few', python, args: [files('mutants.py'), '--few=' + sim_mutants.full_path()],
    depends: sim_mutants, suite: 'sim', timeout: 300, priority: 1)
# The judge of histories rejects those that break a promise.
test('sim_linear', executable('test_linear', 'test_linear.c', 'linear.c', 'linear_steps.c', c_args: broken_args,
    dependencies: [cmocka, base_dep], include_directories: inc), suite: 'sim')
subdir('unit')
# Every placement of a fault in short scripts. Without sanitizers, whatever the build: a run begins with memory that is put
# back behind their backs, and there are tens of thousands of runs.
place_sources = files('place/drawn.c', 'place/ends.c', 'place/engine_only.c', 'place/faults.c', 'place/fingerprint.c', 'place/fingerprint_engine.c',
    'place/moments/queue.c', 'place/moments/recovery.c', 'place/moments/write.c',
    'place/names.c', 'place/points.c', 'place/rest.c', 'place/run.c', 'place/scenarios.c', 'place/script.c', 'place/search.c',
    'place/seen.c', 'place/snapshot.c', 'place/trouble.c', 'place/trunk.c', 'place/variants.c', 'place/waits.c',
    'change.c', 'check.c', 'choices.c', 'client.c', 'copies.c', 'disk.c', 'drill.c', 'epochs.c', 'faults.c', 'history.c', 'lemmas.c',
    'linear.c', 'linear_steps.c', 'liveness.c', 'mutants.c', 'net.c', 'node.c', 'observers.c', 'probe.c', 'releases/present.c', 'saved.c', 'spaced.c',
    'trace.c', 'upgrades.c', 'world.c')
# Every object includes the stamp, so that it is built anew with the copies. ninja knows it by its relative path.
small_headers = meson.current_build_dir() / 'small'
small_limits = custom_target('small_limits', output: 'small_limits.h',
    command: [files('place/small_limits.py'), meson.project_source_root() / 'src', small_headers, '@OUTPUT@'],
    depend_files: files('../../src/base/limits.h', '../../src/engine/memory/map.h', '../../src/engine/memory/wheel.h',
        '../../src/engine/state/recovery.h', '../../src/engine/state/releases.h', '../../src/engine/state/replica.h',
        '../../src/engine/state/state.h', '../../src/wire/membership.h', '../../src/wire/sync.h'))
small_args = ['-ULOCKER_DEBUG_CHECKS', '-iquote', small_headers, '-include', 'tests/sim/small_limits.h']
small_first_lib = static_library('small_first', first_sources, small_limits, c_args: first_args + small_args,
    override_options: first_options, include_directories: inc)
place = executable('place', 'place/main.c', place_sources, sim_commit, small_limits, broken_sources, wire_sources, base_sources, hash_source,
    c_args: broken_args + ['-DSIM_SMALL_WORLD'] + small_args, link_with: small_first_lib,
    override_options: ['b_sanitize=none', 'optimization=2'],
    dependencies: [xxhash], include_directories: inc)
test('place_snapshot', executable('test_snapshot', 'test_snapshot.c',
    objects: place.extract_objects(files('place/snapshot.c') + base_sources),
    override_options: ['b_sanitize=none'], dependencies: cmocka, include_directories: inc), suite: 'place')
test('place_single_faults', place, suite: 'place', timeout: 600)
test('place_pairs', python, args: files('place/test_pairs.py'), env: {'PLACE': place.full_path()},
    depends: place, suite: 'place', timeout: 600, priority: 2) # the longest begin first
test('place_drawn', place, args: ['--scenario', 'drawn', '--variants', '1-10'], suite: 'place', timeout: 600)
test('place_drawn_rest', place, args: ['--scenario', 'drawn-rest', '--variants', '1-30'], suite: 'place', timeout: 600)
test('place_drawn_link', place, args: ['--scenario', 'drawn-link', '--variants', '1-300', '--depth', '0'], suite: 'place', timeout: 600)
if has_first
    test('place_mixed', place, args: ['--mixed', '--scenario', 'lock-release,write,restart,rolling,early-release,remove'],
        suite: 'place', timeout: 600)
endif
# The rules that placed faults find when they are broken.
test('place_mutants', place, args: ['--table', files('place/mutants.txt')], suite: 'place', timeout: 600)
test('place_mutants_five', place, args: ['--masters', '5', '--table', files('place/mutants_five.txt')], suite: 'place', timeout: 600)
test('placements', python, args: ['-B', files('long/test_placements.py')], env: {'PLACE': place.full_path()},
    depends: place, suite: 'place', timeout: 600)
test('place_faults', python, args: ['-B', files('place/test_faults.py')], env: {'PLACE': place.full_path()},
    depends: place, suite: 'place', timeout: 600)
# Scripts that are changed at random. Only the files with rules tell which branches they take, for that is slow.
traced = []
untraced = place_sources + wire_sources + base_sources + hash_source
foreach i : range(broken_names.length())
    if broken_names[i].split('/')[1] in ['engine.c', 'memory', 'outbox', 'table']
        untraced += broken_sources[i]
    else
        traced += broken_sources[i]
    endif
endforeach
traced_lib = static_library('traced', small_limits, traced,
    c_args: broken_args + small_args + ['-fsanitize-coverage=trace-pc'],
    override_options: ['b_sanitize=none', 'b_lto=false', 'optimization=1'], include_directories: inc)
breed = executable('breed', 'breed/coverage.c', 'breed/limits.c', 'breed/main.c', 'breed/mutate.c', 'breed/specimen.c', small_limits,
    objects: place.extract_objects(untraced),
    c_args: broken_args + ['-DSIM_SMALL_WORLD'] + small_args, link_with: [traced_lib, small_first_lib],
    override_options: ['b_sanitize=none', 'optimization=3'], dependencies: [xxhash], include_directories: inc)
test('breed', python, args: ['-B', files('breed/test_breed.py')], env: {'BREED': breed.full_path()},
    depends: breed, suite: 'place', timeout: 600)
# The records of the searches that take hours.
test('sittings', python, args: ['-B', files('long/test_sittings.py')], suite: 'sim')
# What three masters a key would cost in a larger cluster: the tables of bench/scale.md.
spread = executable('spread', 'spread/main.c', 'spread/costs.c', 'spread/places.c', link_args: static_sanitizers,
    dependencies: [fixture, engine_dep, wire_dep, base_dep], include_directories: [inc, include_directories('..')])
test('spread', spread, suite: 'sim', timeout: 300)
