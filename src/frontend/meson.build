frontend_sources = files('acl_commands.c', 'admin_commands.c', 'admission.c', 'client.c', 'command_call.c', 'command_docs.c', 'command_info.c',
    'commands.c', 'endings.c', 'gather.c', 'guests.c', 'hot_command.c', 'lock_commands.c', 'lock_log.c', 'login.c',
    'look_commands.c', 'observe_commands.c', 'op_mail.c', 'oversize.c', 'presence.c', 'redis_commands.c', 'reply.c',
    'reply_ring.c', 'rights.c', 'script_commands.c', 'script_lua.c', 'script_plan.c', 'scripts.c', 'setnodes_call.c', 'times_command.c', 'transaction_commands.c',
    'waiting.c', 'walk.c', 'walkers.c')
frontend_lib = static_library('frontend', frontend_sources,
    include_directories: inc, dependencies: [links_dep, acl_dep])
frontend_dep = declare_dependency(link_with: frontend_lib, dependencies: [links_dep, acl_dep], include_directories: inc)
