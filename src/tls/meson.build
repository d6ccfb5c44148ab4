tls_sources = openssl.found() ? files('bytes.c', 'context.c', 'dates.c', 'names.c', 'nodes.c', 'refusal.c', 'renewal.c',
    'resume.c', 'secret.c', 'stream.c', 'tickets.c') : files('absent.c')
tls_lib = static_library('tls', tls_sources, include_directories: inc, dependencies: [base_dep, openssl, threads])
tls_dep = declare_dependency(link_with: tls_lib, dependencies: [base_dep, openssl, threads], include_directories: inc)
