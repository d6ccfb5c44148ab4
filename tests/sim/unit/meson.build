# The unit tests of mutants.txt, linked once more: with the engine whose rules can be broken.
breaker = static_library('breaker', 'break_rule.c', '../mutants.c', c_args: broken_args,
    dependencies: [engine_dep, cmocka], include_directories: inc)
broken_units = {}
foreach row : import('fs').read('mutants.txt').strip().split('\n')
    name = row.split()[1]
    if row.startswith('#') or name in broken_units
        continue
    endif
    unit = unit_programs[name]
    broken_units += {name: executable('broken_' + name, link_whole: breaker, dependencies: unit['dependencies'],
        link_args: name in long ? static_sanitizers : [],
        objects: [unit['program'].extract_all_objects(recursive: false), sim_mutants.extract_objects(broken_sources)])}
endforeach
broken_programs = []
foreach name, program : broken_units
    broken_programs += program
endforeach
test('unit_mutants', python, args: [files('run.py'), meson.current_build_dir()],
    depends: broken_programs, suite: 'sim', timeout: 300)
