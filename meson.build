project('locker', 'c',
    version: '0.1.0',
    license: 'MIT',
    meson_version: '>=1.0.0',
    # gnu2x is C23, by the only name that meson 1.0 has for it.
    default_options: ['c_std=gnu2x', 'warning_level=3', 'b_ndebug=false', 'buildtype=debugoptimized'])

cc = meson.get_compiler('c')
least = {'gcc': '>=16', 'clang': '>=22'}
if cc.get_id() not in least or not cc.version().version_compare(least[cc.get_id()])
    error('locker needs GCC 16 or Clang 22, and this is @0@ @1@.'.format(cc.get_id(), cc.version()),
        'Run tools/install_deps build, then tools/setup_build FOLDER: it picks the compiler and renews an old folder.')
endif
if get_option('c_std') not in ['gnu2x', 'gnu23']
    error('locker is written in C23, and this build folder has c_std=@0@.'.format(get_option('c_std')),
        'Give meson the option -D@0@c_std=gnu2x.'.format(meson.is_subproject() ? 'locker:' : ''))
endif
if cc.get_id() == 'gcc'
    # Else `{.small = 1}` leaves the rest of a union as it was. Clang clears it unasked. See test_initializers.c.
    add_project_arguments('-fzero-init-padding-bits=all', language: 'c')
endif
add_project_arguments('-D_GNU_SOURCE', language: 'c')
add_project_arguments(cc.get_supported_arguments(
    '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes', '-Wpointer-arith', '-Wvla',
    '-Wno-unused-parameter', '-Wflex-array-member-not-at-end',
    # GCC clears a struct by `rep stos`, whose start alone takes some 30 cycles.
    '-mmemset-strategy=vector_loop:1024:noalign,libcall:-1:noalign'), language: 'c')
# Debuggers and the -dbgsym packages find symbols by it. Not every build of GCC asks for one.
add_project_link_arguments('-Wl,--build-id', language: 'c')
if get_option('debug')
    add_project_arguments('-fno-omit-frame-pointer', language: 'c')
endif
if get_option('optimization') == 'g' # GCC then refuses what xxHash 0.8.3 insists on inlining
    add_project_arguments('-DXXH_NO_INLINE_HINTS=1', language: 'c')
endif
if get_option('b_lto') # a request passes some fifty functions, each called from one or two places
    add_project_arguments(cc.get_supported_arguments(
        '-finline-limit=2000', '--param=inline-unit-growth=100'), language: 'c')
endif
if get_option('b_pgo') == 'use' # what the training did not run is compiled as without it, and not for size
    add_project_arguments(cc.get_supported_arguments(
        '-fprofile-partial-training', '-Wno-missing-profile', '-Wno-error=coverage-mismatch'), language: 'c')
    tuning = cc.get_supported_arguments(
        # GCC compiles the rarer ways of the training for size: it divides where it could multiply, ...
        '--param=hot-bb-count-ws-permille=1000',
        # ... and copies a short message by `rep movs`.
        '-mmemcpy-strategy=libcall:-1:noalign',
        # Intel's cores from Skylake to Comet Lake decode a jump anew each time if it crosses 32 bytes.
        '-Wa,-mbranches-within-32B-boundaries')
    add_project_arguments(tuning, language: 'c')
    add_project_link_arguments(tuning, language: 'c')
endif
if get_option('debug_checks')
    add_project_arguments('-DLOCKER_DEBUG_CHECKS', language: 'c')
endif

if get_option('fuzz')
    add_project_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

# For programs that tests run often or for long: calls into gcc's shared sanitizers take a tenth of their time.
# At a fixed address the loader need not relocate the sanitizers' tables at each start.
static_sanitizers = []
if cc.get_id() == 'gcc' and get_option('b_sanitize') == 'address,undefined'
    static_sanitizers = ['-static-libasan', '-static-libubsan'] + (get_option('b_pie') ? [] : ['-no-pie'])
endif

# As a subproject this is the client library for the program around it, and nothing else.
standalone = not meson.is_subproject()

xxhash = dependency('libxxhash', version: '>=0.8.0') # from there on XXH3 is what it will be
threads = dependency('threads')
openssl = dependency('openssl', version: '>=3.0', required: get_option('tls'))
if standalone
    liburing = dependency('liburing', version: '>=2.3')
    # For --http of lockerd, and for nothing else.
    microhttpd = dependency('libmicrohttpd', version: '>=0.9.75', required: get_option('http'))
    add_project_arguments('-DLOCKER_HTTP=@0@'.format(microhttpd.found().to_int()), language: 'c')
endif

inc = include_directories('src', 'include')

subdir('src')
if standalone
    cmocka = dependency('cmocka', required: get_option('tests'))
    subdir('tools')
    subdir('bench')
    if cmocka.found()
        subdir('tests')
    endif
    summary({'liburing': liburing.version(), 'xxHash': xxhash.version(),
        'libmicrohttpd': microhttpd.found(), 'OpenSSL': openssl.found(), 'cmocka': cmocka.found(), 'debug checks': get_option('debug_checks'),
        'fuzzers': get_option('fuzz')}, section: 'locker')
endif

seal_args = get_option('b_lto') ? ['-flto=auto', '-fPIC'] : []
if cc.get_id() == 'gcc'
    seal_args += '-flinker-output=nolto-rel'
endif
foreach archive : standalone ? ['liblocker.a', 'liblockernode.a'] : ['liblocker.a']
    meson.add_install_script('tools/seal_archive.py', get_option('libdir') / archive, cc.cmd_array(), seal_args,
        install_tag: 'devel')
endforeach

# So that who links the libraries can run what he built. Not root, or another place: nothing is lost.
meson.add_install_script('sh', '-c', 'PATH=$PATH:/usr/sbin:/sbin ldconfig 2>/dev/null || :',
    skip_if_destdir: true)
