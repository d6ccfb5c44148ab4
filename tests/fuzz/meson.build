# With -Dfuzz=true (clang): libFuzzer programs, for tools/test to run for a while. Otherwise each
# target runs what is stored in its corpus, so that every past crash is an ordinary test.
tls_target = openssl.found() ? [['tls', [tls_dep, openssl]]] : []
foreach t : tls_target + [['frame', wire_dep], ['resp', wire_dep], ['engine', engine_dep],
        ['reply', liblocker_inside_dep], ['script', shard_dep], ['options', get_option('fuzz') ? options_dep : node_dep], ['acl', acl_dep],
        ['rights', [shard_dep, cmocka]]]
    name = 'fuzz_' + t[0]
    sources = [name + '.c'] + (t[0] == 'rights' ? files('../unit/client_world.c') : [])
    if get_option('fuzz')
        executable(name, sources, dependencies: t[1], include_directories: inc,
            link_args: '-fsanitize=fuzzer')
    else
        test(name, executable(name, sources, 'replay.c', dependencies: t[1], include_directories: inc),
            args: [meson.current_source_dir() / 'corpus' / t[0]], suite: 'fuzz', timeout: 120)
    endif
endforeach
