cli_sources = files('acl_check.c', 'login.c', 'password.c', 'ask.c', 'census.c', 'change.c', 'child.c', 'elapsed.c', 'fields.c', 'hold.c', 'hold_words.c', 'holder.c', 'list.c',
    'locker.c', 'max_lease.c', 'nodes.c', 'nodes_check.c', 'observe.c', 'output.c', 'readiness.c', 'report.c', 'request.c', 'run_elect.c',
    'helper.c', 'memory_text.c', 'pipe_copy.c', 'screen.c', 'table.c', 'terminal.c', 'top.c', 'top_show.c', 'watch.c')
