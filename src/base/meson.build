# xxHash is compiled in. Only its object comes along, so that who uses the libraries, and their
# pkg-config files, know nothing of it.
hash_source = files('hash.c')
hash_lib = static_library('hash', hash_source, include_directories: inc, dependencies: [xxhash],
    # With less, each word that it reads is a call and a copy for the sanitizers to check.
    override_options: get_option('b_sanitize') == 'none' ? [] : ['optimization=2'],
    build_by_default: false)
base_sources = files('buf.c', 'check.c', 'log.c', 'prng.c', 'sha1.c', 'sha256.c')
base_lib = static_library('base', base_sources,
    objects: hash_lib.extract_all_objects(recursive: false), include_directories: inc)
base_dep = declare_dependency(link_with: base_lib, include_directories: inc)
