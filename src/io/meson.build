io_lib = static_library('io', 'accept.c', 'buffers.c', 'cipher.c', 'clock.c', 'epoll.c', 'full_sockets.c', 'links.c', 'listen.c', 'loop.c',
    'probe.c', 'ring.c', 'stream.c', 'uring.c',
    include_directories: inc, dependencies: [env_dep, tls_dep, liburing, threads])
io_dep = declare_dependency(link_with: io_lib, include_directories: inc,
    dependencies: [env_dep, tls_dep, liburing, threads])
