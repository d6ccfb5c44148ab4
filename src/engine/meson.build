# The engine is C23 without the GNU dialect, whatever the rest of the tree may use.
# Folders in the order of who may call whom, the lowest first.
engine_files = [
    'memory/arena.c', 'memory/budget.c', 'memory/map.c', 'memory/tomb.c', 'memory/wheel.c',
    'outbox/ballot.c', 'outbox/detour.c', 'outbox/effects.c', 'outbox/masters.c',
    'table/attempts.c', 'table/gather.c', 'table/journal.c', 'table/lease.c', 'table/names.c',
    'replica/copy.c',
    'recovery/compare.c', 'recovery/expiry.c', 'recovery/repair.c', 'recovery/learn.c', 'recovery/promise.c',
    'recovery/promise_answer.c', 'recovery/recovery.c', 'recovery/recovery_queue.c',
    'master/log.c', 'master/master.c', 'master/report.c',
    'operation/op.c', 'operation/round.c', 'operation/silence.c',
    'queue/hooks.c', 'queue/newcomer.c', 'queue/queue.c', 'queue/observe.c', 'queue/owners.c',
    'queue/waiter.c', 'queue/tickets.c', 'queue/watch.c',
    'coordinator/alone.c', 'coordinator/config.c', 'coordinator/extend.c', 'coordinator/failure.c',
    'coordinator/lock.c', 'coordinator/read.c', 'coordinator/release.c', 'coordinator/shorten.c', 'coordinator/steps.c', 'coordinator/update.c',
    'engine.c', 'linger.c', 'peek.c', 'saved.c', 'scan.c', 'validate.c']
engine_sources = files(engine_files)
engine_lib = static_library('engine', engine_sources,
    include_directories: inc, dependencies: [wire_dep, base_dep], override_options: ['c_std=c2x'])
engine_dep = declare_dependency(link_with: engine_lib, dependencies: [wire_dep, base_dep],
    include_directories: inc)
