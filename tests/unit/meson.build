# One row per module: [name, sources, dependencies, seconds]. One executable each.
# What many tests share is compiled once.
fixture = declare_dependency(link_whole: static_library('cluster_fixture', 'cluster_fixture.c',
    dependencies: [cmocka, engine_dep], include_directories: inc))
client_world = declare_dependency(link_whole: static_library('client_world', 'client_world.c',
    dependencies: [cmocka, shard_dep], include_directories: inc))
fake_node = declare_dependency(link_whole: static_library('fake_node', 'fake_node.c',
    dependencies: [cmocka, liblocker_inside_dep], include_directories: inc))
peers_sources = files('peers_world.c', '../../src/transport/peers.c', '../../src/transport/peers_frames.c', '../../src/transport/peers_in.c',
    '../../src/transport/peers_missed.c',
    '../../src/shard/shard.c', '../../src/shard/state/step.c', '../../src/shard/state/hot.c', '../../src/mail/mailbox.c', '../../src/frontend/guests.c',
    '../../src/mail/inlet.c')
peers_world = declare_dependency(link_whole: static_library('peers_world', peers_sources,
    dependencies: [cmocka, wire_dep, base_dep], include_directories: inc))
members_world = declare_dependency(link_whole: static_library('members_world', 'members_world.c',
    dependencies: [cmocka, node_dep], include_directories: inc))
unit_tests = [
    ['buf', files('test_buf.c'), [base_dep]],
    ['bytes', files('test_bytes.c'), [base_dep]],
    ['log', files('test_log.c'), [base_dep]],
    ['address', files('test_address.c'), [liblocker_inside_dep]],
    ['script_plan', files('test_script_plan.c'), [shard_dep]],
    ['sha1', files('test_sha1.c'), [base_dep]],
    ['sha256', files('test_sha256.c'), [base_dep]],
    ['acl', files('test_acl.c'), [acl_dep]],
    ['prng_hash', files('test_prng_hash.c'), [base_dep]],
    ['frame', files('test_frame.c'), [wire_dep]],
    ['sync', files('test_sync.c'), [wire_dep]],
    ['hello', files('test_hello.c'), [wire_dep]],
    ['membership_codec', files('test_membership_codec.c'), [wire_dep]],
    ['config_msg', files('test_config_msg.c'), [wire_dep]],
    ['resp', files('test_resp.c'), [wire_dep]],
    ['arena', files('test_arena.c'), [engine_dep]],
    ['budget', files('test_budget.c'), [engine_dep, threads]],
    ['map', files('test_map.c'), [engine_dep]],
    ['wheel', files('test_wheel.c'), [engine_dep]],
    ['tomb', files('test_tomb.c'), [engine_dep]],
    ['engine', files('test_engine.c'), [fixture, engine_dep]],
    ['engine_break', files('test_engine_break.c'), [fixture, engine_dep]],
    ['engine_config', files('test_engine_config.c'), [fixture, engine_dep]],
    ['engine_copy', files('test_engine_copy.c'), [fixture, engine_dep]],
    ['engine_copy_faults', files('test_engine_copy_faults.c'), [fixture, engine_dep]],
    ['engine_heal', files('test_engine_heal.c'), [fixture, engine_dep]],
    ['engine_interleavings', files('test_engine_interleavings.c'), [fixture, engine_dep]],
    ['engine_master', files('test_engine_master.c'), [fixture, engine_dep]],
    ['engine_learn', files('test_engine_learn.c'), [fixture, engine_dep]],
    ['engine_missed_release', files('test_engine_missed_release.c'), [fixture, engine_dep]],
    ['engine_names', files('test_engine_names.c'), [fixture, engine_dep]],
    ['engine_observe', files('test_engine_observe.c'), [fixture, engine_dep]],
    ['engine_outcomes', files('test_engine_outcomes.c'), [fixture, engine_dep]],
    ['engine_peek', files('test_engine_peek.c'), [fixture, engine_dep, threads]],
    ['engine_promises', files('test_engine_promises.c'), [fixture, engine_dep]],
    ['only_master', files('test_only_master.c'), [fixture, engine_dep]],
    ['recovery_alone', files('test_recovery_alone.c'), [fixture, engine_dep]],
    ['recovery_equal_hashes', files('test_recovery_equal_hashes.c'), [fixture, engine_dep]],
    ['recovery_half_promised', files('test_recovery_half_promised.c'), [fixture, engine_dep]],
    ['recovery_joined_restart', files('test_recovery_joined_restart.c'), [fixture, engine_dep]],
    ['recovery_late_slots', files('test_recovery_late_slots.c'), [fixture, engine_dep]],
    ['recovery_missed_confirm', files('test_recovery_missed_confirm.c'), [fixture, engine_dep]],
    ['recovery_missed_release', files('test_recovery_missed_release.c'), [fixture, engine_dep]],
    ['recovery_hand_over', files('test_recovery_hand_over.c'), [fixture, engine_dep]],
    ['late_not_found', files('test_late_not_found.c'), [fixture, engine_dep]],
    ['late_receipt', files('test_late_receipt.c'), [fixture, engine_dep]],
    ['late_granted', files('test_late_granted.c'), [fixture, engine_dep]],
    ['recovery_shortened', files('test_recovery_shortened.c'), [fixture, engine_dep]],
    ['recovery_missed_extension', files('test_recovery_missed_extension.c'), [fixture, engine_dep]],
    ['recovery_shut_slot', files('test_recovery_shut_slot.c'), [fixture, engine_dep]],
    ['recovery_last_mover', files('test_recovery_last_mover.c'), [fixture, engine_dep]],
    ['recovery_sealed_stays', files('test_recovery_sealed_stays.c'), [fixture, engine_dep]],
    ['recovery_slow_masters', files('test_recovery_slow_masters.c'), [fixture, engine_dep]],
    ['recovery_told_promise', files('test_recovery_told_promise.c'), [fixture, engine_dep]],
    ['recovery_older_reports', files('test_recovery_older_reports.c'), [fixture, engine_dep]],
    ['recovery_one_word', files('test_recovery_one_word.c'), [fixture, engine_dep]],
    ['recovery_suspended', files('test_recovery_suspended.c'), [fixture, engine_dep]],
    ['recovery_released_twice', files('test_recovery_released_twice.c'), [fixture, engine_dep]],
    ['recovery_told_absent', files('test_recovery_told_absent.c'), [fixture, engine_dep]],
    ['recovery_absent_master', files('test_recovery_absent_master.c'), [fixture, engine_dep]],
    ['recovery_late_end', files('test_recovery_late_end.c'), [fixture, engine_dep]],
    ['recovery_aborted_adopted', files('test_recovery_aborted_adopted.c'), [fixture, engine_dep]],
    ['recovery_overtaken_write', files('test_recovery_overtaken_write.c'), [fixture, engine_dep]],
    ['recovery_many_keys', files('test_recovery_many_keys.c'), [fixture, engine_dep]],
    ['recovery_cut_holders', files('test_recovery_cut_holders.c'), [fixture, engine_dep]],
    ['recovery_quarantined', files('test_recovery_quarantined.c'), [fixture, engine_dep]],
    ['instant', files('test_instant.c'), [base_dep]],
    ['read_time_left', files('test_read_time_left.c'), [fixture, engine_dep]],
    ['refusals', files('test_refusals.c'), [fixture, engine_dep]],
    ['master_away', files('test_master_away.c'), [fixture, engine_dep]],
    ['release_of_half', files('test_release_of_half.c'), [fixture, engine_dep]],
    ['release_retried', files('test_release_retried.c'), [fixture, engine_dep]],
    ['strangers_at_a_lock', files('test_strangers_at_a_lock.c'), [fixture, engine_dep]],
    ['write_back_rivals', files('test_write_back_rivals.c'), [fixture, engine_dep]],
    ['release_unanswered', files('test_release_unanswered.c'), [fixture, engine_dep]],
    ['watch_changes', files('test_watch_changes.c'), [fixture, engine_dep]],
    ['engine_regressions', files('test_engine_regressions.c'), [fixture, engine_dep]],
    ['engine_releases', files('test_engine_releases.c'), [fixture, engine_dep]],
    ['engine_resync', files('test_engine_resync.c'), [fixture, engine_dep]],
    ['engine_shorten', files('test_engine_shorten.c'), [fixture, engine_dep]],
    ['engine_sync_races', files('test_engine_sync_races.c'), [fixture, engine_dep]],
    ['engine_handover', files('test_engine_handover.c'), [fixture, engine_dep]],
    ['lock_beside_recovery', files('test_lock_beside_recovery.c'), [fixture, engine_dep]],
    ['waiter_order', files('test_waiter_order.c'), [fixture, engine_dep]],
    ['compare_repairs', files('test_compare_repairs.c'), [fixture, engine_dep]],
    ['engine_distances', files('test_engine_distances.c'), [fixture, engine_dep]],
    ['waiter_busy_key', files('test_waiter_busy_key.c'), [fixture, engine_dep]],
    ['engine_pollers', files('test_engine_pollers.c'), [fixture, engine_dep]],
    ['waiter_far', files('test_waiter_far.c'), [fixture, engine_dep]],
    ['waiter_pace', files('test_waiter_pace.c'), [fixture, engine_dep]],
    ['waiter_losses', files('test_waiter_losses.c'), [fixture, engine_dep]],
    ['release_void_value', files('test_release_void_value.c'), [fixture, engine_dep]],
    ['waiter_leftovers', files('test_waiter_leftovers.c'), [fixture, engine_dep]],
    ['waiter_forgotten', files('test_waiter_forgotten.c'), [fixture, engine_dep]],
    ['waiter_reminders', files('test_waiter_reminders.c'), [fixture, engine_dep]],
    ['promise_passed_on', files('test_promise_passed_on.c'), [fixture, engine_dep]],
    ['recovery_all_stopped', files('test_recovery_all_stopped.c'), [fixture, engine_dep]],
    ['waiter_succession', files('test_waiter_succession.c'), [fixture, engine_dep]],
    ['repair_dropped', files('test_repair_dropped.c'), [fixture, engine_dep]],
    ['engine_full', files('test_engine_full.c'), [fixture, engine_dep]],
    ['waiter_refused', files('test_waiter_refused.c'), [fixture, engine_dep]],
    ['release_detour', files('test_release_detour.c'), [fixture, engine_dep]],
    ['lock_splits', files('test_lock_splits.c'), [fixture, engine_dep]],
    ['one_bad_master', files('test_one_bad_master.c'), [fixture, engine_dep]],
    ['lasting_faults', files('test_lasting_faults.c'), [fixture, engine_dep]],
    ['missed_write', files('test_missed_write.c'), [fixture, engine_dep]],
    ['renewal_repairs', files('test_renewal_repairs.c'), [fixture, engine_dep]],
    ['linger', files('test_linger.c'), [fixture, engine_dep]],
    ['recovery_released_promise', files('test_recovery_released_promise.c'), [fixture, engine_dep]],
    ['report_bounds', files('test_report_bounds.c'), [fixture, engine_dep]],
    ['recovery_rolling', files('test_recovery_rolling.c'), [fixture, engine_dep]],
    ['recovery_busy_key', files('test_recovery_busy_key.c'), [fixture, engine_dep]],
    ['engine_turns', files('test_engine_turns.c'), [fixture, engine_dep]],
    ['release_same_value', files('test_release_same_value.c'), [fixture, engine_dep]],
    ['release_late', files('test_release_late.c'), [fixture, engine_dep]],
    ['release_stale_copy', files('test_release_stale_copy.c'), [fixture, engine_dep]],
    ['waiter_among_deaf_masters', files('test_waiter_among_deaf_masters.c'), [fixture, engine_dep]],
    ['release_by_stranger', files('test_release_by_stranger.c'), [fixture, engine_dep]],
    ['release_after_expiry', files('test_release_after_expiry.c'), [fixture, engine_dep]],
    ['release_in_doubt', files('test_release_in_doubt.c'), [fixture, engine_dep]],
    ['engine_silent_master', files('test_engine_silent_master.c'), [fixture, engine_dep]],
    ['engine_waiters', files('test_engine_waiters.c'), [fixture, engine_dep]],
    ['scenarios', files('test_scenarios.c'), [fixture, engine_dep]],
    ['scenarios_values', files('test_scenarios_values.c'), [fixture, engine_dep]],
    ['random_cluster', files('test_random_cluster.c'), [fixture, engine_dep]],
    ['engine_times', files('test_engine_times.c'), [fixture, engine_dep]],
    ['clock', files('test_clock.c'), [io_dep]],
    ['clock_faults', files('test_clock_faults.c'), [io_dep]],
    ['census', files('test_census.c', '../../src/cli/census.c', '../../src/cli/fields.c'), [wire_dep, base_dep]],
    ['cli_guard', files('test_cli_guard.c', '../../src/cli/child.c', '../../src/cli/elapsed.c'), [base_dep, threads]],
    ['io', files('test_io.c', 'io_world.c'), [io_dep, threads]],
    ['io_setup', files('test_io_setup.c', 'io_world.c'), [io_dep, threads]],
    ['mailbox', files('test_mailbox.c', '../../src/mail/mailbox.c'), [base_dep, threads]],
    ['inlet', files('test_inlet.c', '../../src/mail/inlet.c'), [base_dep, threads]],
    ['peers', files('test_peers.c'), [peers_world, wire_dep, base_dep]],
    ['peers_missed', files('test_peers_missed.c'), [peers_world, wire_dep, base_dep]],
    ['peers_slewed', files('test_peers_slewed.c'), [peers_world, wire_dep, base_dep]],
    ['peers_config', files('test_peers_config.c'), [peers_world, wire_dep, base_dep]],
    ['client', files('test_client.c'), [client_world, shard_dep]],
    ['client_commands', files('test_client_commands.c'), [client_world, shard_dep]],
    ['client_cork', files('test_client_cork.c'), [client_world, shard_dep]],
    ['client_log', files('test_client_log.c'), [client_world, shard_dep]],
    ['client_questions', files('test_client_questions.c'), [client_world, shard_dep]],
    ['client_rights', files('test_client_rights.c'), [client_world, shard_dep]],
    ['client_login', files('test_client_login.c'), [client_world, shard_dep]],
    ['client_tls', files('test_client_tls.c'), [client_world, shard_dep]],
    ['client_look', files('test_client_look.c'), [client_world, shard_dep]],
    ['client_observe', files('test_client_observe.c'), [client_world, shard_dep]],
    ['client_nodes', files('test_client_nodes.c'), [client_world, shard_dep]],
    ['client_async', files('test_client_async.c'), [client_world, shard_dep]],
    ['reply_room', files('test_reply_room.c'), [client_world, shard_dep]],
    ['client_scripts', files('test_client_scripts.c'), [client_world, shard_dep]],
    ['client_endings', files('test_client_endings.c'), [client_world, shard_dep]],
    ['hot', files('test_hot.c'), [client_world, shard_dep]],
    ['times', files('test_times.c'), [client_world, shard_dep]],
    ['options', files('test_options.c'), [node_dep]],
    ['tls_files', files('test_tls_files.c'), [node_dep]],
    ['door_priority', files('test_door_priority.c', '../../src/node/door_priority.c'), [base_dep, threads]],
    ['restart', files('test_restart.c'), [node_dep]],
    ['state_file', files('test_state_file.c', '../../src/node/state_file.c'), [wire_dep, base_dep]],
    ['state_check', files('test_state_check.c', '../../src/node/state_file.c'), [wire_dep, base_dep]],
    ['lease_file', files('test_lease_file.c', '../../src/node/lease_file.c'), [wire_dep, base_dep]],
    ['members', files('test_members.c'), [members_world, node_dep]],
    ['members_abstention', files('test_members_abstention.c'), [members_world, node_dep]],
    ['members_behind', files('test_members_behind.c'), [members_world, node_dep]],
    ['members_change', files('test_members_change.c'), [members_world, node_dep]],
    ['members_random', files('test_members_random.c'), [node_dep]],
    ['members_unfinished', files('test_members_unfinished.c'), [members_world, node_dep]],
    ['locker', files('test_locker.c'), [fake_node, liblocker_inside_dep]],
    ['locker_ask', files('test_locker_ask.c'), [fake_node, liblocker_inside_dep]],
    ['locker_observer', files('test_locker_observer.c'), [fake_node, liblocker_inside_dep]],
    ['locker_lock', files('test_locker_lock.c'), [fake_node, liblocker_inside_dep]],
    ['locker_failover', files('test_locker_failover.c'), [fake_node, liblocker_inside_dep]],
    ['locker_borrow', files('test_locker_borrow.c'), [fake_node, liblocker_inside_dep]],
    ['locker_lines', files('test_locker_lines.c'), [fake_node, liblocker_inside_dep]],
    ['locker_direct', files('test_locker_direct.c'), [fake_node, liblocker_inside_dep]],
    ['locker_names', files('test_locker_names.c', 'fake_names.c'), [fake_node, liblocker_inside_dep]],
    ['locker_update', files('test_locker_update.c'), [fake_node, liblocker_inside_dep]],
    ['locker_secure', files('test_locker_secure.c'), [fake_node, liblocker_inside_dep]],
    ['locker_threads', files('test_locker_threads.c'), [liblocker_inside_dep]],
    ['locker_election', files('test_locker_election.c'), [fake_node, liblocker_inside_dep]],
    ['embed', files('test_embed.c'), [liblockernode_inside_dep, threads]],
    ['collector', files('test_collector.c', '../../src/http/collector.c'), [base_dep]],
    ['questions', files('test_questions.c'), [liblockernode_inside_dep, threads]],
    ['embed_host', files('test_embed_host.c'), [liblockernode_inside_dep, threads]],
    ['embed_users', files('test_embed_users.c'), [liblockernode_inside_dep, threads]],
    ['embed_names', files('test_embed_names.c', 'fake_names.c'), [liblockernode_inside_dep, threads]],
    ['health', files('test_health.c'), [liblockernode_inside_dep, threads]],
    ['good_order', files('test_good_order.c'), [liblockernode_inside_dep, threads]],
    ['ballot_ids', files('test_ballot_ids.c'), [liblockernode_inside_dep, threads]],
    ['histogram', files('test_histogram.c', '../../bench/histogram.c'), []],
    ['pace', files('test_pace.c', '../../bench/pace.c'), []],
    ['zipf', files('test_zipf.c', '../../bench/zipf.c'), [base_dep, libm]],
    ['handshake', files('test_handshake.c'), [node_dep]],
]
if microhttpd.found()
    unit_tests += [['http', files('test_http.c'), [http_dep, liblockernode_inside_dep]]]
endif
if openssl.found()
    # A CA and what it has signed, also what has expired; and another one that nobody believes.
    certs = custom_target('certs', output: ['node.crt', 'other'], command: [find_program('sh'), '-c',
        '"$1" "$2" --days 3650 --client ci.example.net --peer 1.prod --peer 3.prod --peer prod &&' +
        '"$1" "$2/other" --days 3650 --peer prod &&' +
        'mkdir -p "$2/leaf" && for e in crt key; do cp "$2/3.prod.locker.$e" "$2/leaf/ca.$e"; done &&' +
        '"$1" "$2/leaf" --days 3650 --peer prod &&' +
        'mkdir -p "$2/expired" && cp "$2"/ca.* "$2/expired" && "$1" "$2/expired" --days 0 --peer prod',
        'sh', files('../../tools/certs'), '@OUTDIR@'])
    test('tls', executable('test_tls', 'test_tls.c', dependencies: [cmocka, tls_dep], include_directories: inc),
        suite: 'unit', timeout: 120, depends: certs, env: {'LOCKER_TEST_CERTS': meson.current_build_dir()})
    test('io_tls', executable('test_io_tls', 'test_io_tls.c', 'io_world.c', dependencies: [cmocka, io_dep, tls_dep, threads],
        include_directories: inc), suite: 'unit', timeout: 120, depends: certs,
        env: {'LOCKER_TEST_CERTS': meson.current_build_dir()})
    test('locker_tls', executable('test_locker_tls', 'test_locker_tls.c', dependencies: [cmocka, fake_node, liblocker_inside_dep],
        include_directories: inc), suite: 'unit', timeout: 120, depends: certs, env: {'LOCKER_TEST_CERTS': meson.current_build_dir()})
    test('embed_tls', executable('test_embed_tls', 'test_embed_tls.c', dependencies: [cmocka, liblockernode_inside_dep, threads],
        include_directories: inc), suite: 'unit', timeout: 120, depends: certs, env: {'LOCKER_TEST_CERTS': meson.current_build_dir()})
    test('peering', executable('test_peering', 'test_peering.c', 'strangers.c', dependencies: [cmocka, node_dep], include_directories: inc),
        suite: 'unit', timeout: 120)
    test('tls_nodes', executable('test_tls_nodes', 'test_tls_nodes.c', dependencies: [cmocka, tls_dep], include_directories: inc),
        suite: 'unit', timeout: 120, depends: certs, env: {'LOCKER_TEST_CERTS': meson.current_build_dir()})
endif
# What fake_node.c plays is the same by TLS.
by_tls = openssl.found() ? ['locker_ask', 'locker_borrow', 'locker_direct', 'locker_election', 'locker_lines', 'locker_lock', 'locker_observer', 'locker_update'] : []
# A test that reads as a script takes longer to optimise than to run. What it tests is in the libraries.
computing = ['arena', 'engine_peek', 'map', 'members_random', 'random_cluster', 'tomb', 'wheel']
# They compute for long, and read no clock: tools/test runs them while real nodes sleep.
long = ['engine_handover', 'members_random', 'random_cluster', 'recovery_many_keys']
# Runs and first seed. All 400 in one test come near its time limit on a slow machine.
seed_ranges = {'': ['200', '1'], '_more': ['200', '201']}
unit_programs = {} # for tests/sim/unit
foreach t : unit_tests
    is_script = t[1].length() == 1 and t[0] not in computing
    program = executable('test_' + t[0], t[1], dependencies: [cmocka] + t[2], include_directories: inc,
        link_args: t[0] in computing + long ? static_sanitizers : [],
        override_options: is_script and get_option('b_sanitize') != 'none' ? ['optimization=0'] : [])
    unit_programs += {t[0]: {'program': program, 'dependencies': [cmocka] + t[2]}}
    foreach suffix, args : t[0] == 'random_cluster' ? seed_ranges : {'': []}
        test(t[0] + suffix, program, args: args, suite: t[0] in long ? ['unit', 'long'] : 'unit', timeout: 120, priority: t[0] in computing ? 1 : 0)
    endforeach
    if t[0] in by_tls
        test(t[0] + '_by_tls', program, suite: 'unit', timeout: 120, depends: certs,
            env: {'LOCKER_TEST_BY_TLS': meson.current_build_dir()})
    endif
endforeach
# Another compiler's sanitizers than those in the library do not go together.
if not get_option('fuzz') and add_languages('cpp', required: false, native: false)
    # The static ones share a program's names with one another, also those of what is inside.
    foreach t : [['locker_cpp', [liblocker_dep, liblockernode_dep]],
        ['locker_cpp_static', [liblocker_inside_dep, liblockernode_inside_dep]]]
        test(t[0], executable('compile_' + t[0], 'compile_locker.cpp', dependencies: t[1]),
            suite: 'unit', timeout: 60)
    endforeach
endif
