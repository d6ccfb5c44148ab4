subdir('unit')
subdir('fuzz')
subdir('sim')
subdir('cluster')
test('subproject', python, args: [files('test_subproject.py'), meson.project_source_root()],
    suite: 'build', timeout: 120)
if not get_option('fuzz') and get_option('b_pgo') != 'generate' and not get_option('b_coverage')
    test('static_libraries', python, args: [files('test_static_libraries.py'), meson.project_build_root(),
        cc.cmd_array(), get_option('b_sanitize') == 'none' ? [] : '-fsanitize=' + get_option('b_sanitize')],
        depends: [liblocker.get_static_lib(), liblockernode.get_static_lib()], suite: 'build', timeout: 400)
endif
test('check_layers', python, args: [files('test_check_layers.py'), meson.project_source_root(), cc.cmd_array()],
    suite: 'build', timeout: 120)
test('completion', python, args: [files('test_completion.py'), meson.project_source_root()], suite: 'build', timeout: 120)
test('compiler', python, args: files('test_compiler.py'), suite: 'build', timeout: 120)
test('build_digest', python, args: files('test_build_digest.py'), suite: 'build', timeout: 120)
test('count_tests', python, args: files('test_count_tests.py'), suite: 'build')
test('pages', python, args: [files('test_pages.py'), meson.project_source_root()], suite: 'lint')
test('tidy', python, args: files('test_tidy.py'), suite: 'lint', timeout: 120)
