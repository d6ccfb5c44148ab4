# promtool test rules alerts_test.yml: each alert comes when it should, and none of a healthy node.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: each alert
    interval: 15s
    input_series:
      - {series: 'up{job="locker", instance="a"}', values: '0x80'}
      - {series: 'locker_probe_success{job="locker", instance="a"}', values: '0x80'}
      - {series: 'locker_ready{job="locker", instance="a"}', values: '0x80'}
      - {series: 'locker_peer_up{job="locker", instance="a", peer="2"}', values: '0x80'}
      - {series: 'locker_peer_late{job="locker", instance="a", peer="3"}', values: '1x72 0 1x6'}
      - {series: 'locker_replica_lag_seconds{job="locker", instance="a"}', values: '20x80'}
      - {series: 'locker_operations_failed_total{job="locker", instance="a", reason="no_quorum"}', values: '0+3x80'}
      - {series: 'locker_commands_total{job="locker", instance="a"}', values: '0+100x80'}
      - {series: 'locker_lock_grant_seconds_bucket{job="locker", instance="a", le="0.536870912"}', values: '0x80'}
      - {series: 'locker_lock_grant_seconds_bucket{job="locker", instance="a", le="1.073741824"}', values: '0+10x80'}
      - {series: 'locker_lock_grant_seconds_bucket{job="locker", instance="a", le="+Inf"}', values: '0+10x80'}
      - {series: 'locker_clients{job="locker", instance="a"}', values: '90x80'}
      - {series: 'locker_clients_limit{job="locker", instance="a"}', values: '100x80'}
      - {series: 'locker_limit_hits_total{job="locker", instance="a", limit="clients"}', values: '0+1x80'}
      - {series: 'locker_recovery_no_room_total{job="locker", instance="a"}', values: '0+1x80'}
      - {series: 'locker_state_file_errors_total{job="locker", instance="a"}', values: '0+15x80'}
      - {series: 'locker_access_denied_total{job="locker", instance="a", reason="auth"}', values: '0+1x80'}
      - {series: 'locker_tls_certificate_expires_seconds{job="locker", instance="a", certificate="server"}', values: '86400x80'}
      - {series: 'locker_tls_files_refused{job="locker", instance="a"}', values: '1x80'}
      - {series: 'locker_lacking_seconds{job="locker", instance="a"}', values: '55x80'}
      - {series: 'locker_reload_hung_seconds{job="locker", instance="a"}', values: '0+15x80'}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"}) by (alertname)
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="LockerNodeDown"}', value: 1}
          - {labels: '{alertname="LockerGrantsNothing"}', value: 1}
          - {labels: '{alertname="LockerNotReady"}', value: 1}
          - {labels: '{alertname="LockerPeerUnlinked"}', value: 1}
          - {labels: '{alertname="LockerPeerLate"}', value: 1}
          - {labels: '{alertname="LockerReplicaLags"}', value: 1}
          - {labels: '{alertname="LockerOperationsFail"}', value: 1}
          - {labels: '{alertname="LockerGrantsSlow"}', value: 1}
          - {labels: '{alertname="LockerNearLimit"}', value: 1}
          - {labels: '{alertname="LockerLimitReached"}', value: 1}
          - {labels: '{alertname="LockerRecoveryNoRoom"}', value: 1}
          - {labels: '{alertname="LockerLacksLocks"}', value: 1}
          - {labels: '{alertname="LockerStateFileUnwritable"}', value: 1}
          - {labels: '{alertname="LockerAccessDenied"}', value: 1}
          - {labels: '{alertname="LockerCertificateEnds"}', value: 1}
          - {labels: '{alertname="LockerCertificateRefused"}', value: 1}
          - {labels: '{alertname="LockerReloadHangs"}', value: 1}

  - name: failed probes of a node that has no commands
    interval: 15s
    input_series:
      - {series: 'locker_operations_failed_total{job="locker", instance="a", reason="no_quorum"}', values: '0+1x80'}
      - {series: 'locker_commands_total{job="locker", instance="a"}', values: '0x80'}
    alert_rule_test:
      - {alertname: LockerOperationsFail, eval_time: 19m, exp_alerts: []}

  - name: masters that are 140 ms apart
    interval: 15s
    input_series:
      - {series: 'locker_lock_grant_seconds_bucket{job="locker", instance="a", le="0.134217728"}', values: '0x80'}
      - {series: 'locker_lock_grant_seconds_bucket{job="locker", instance="a", le="0.268435456"}', values: '0+10x80'}
      - {series: 'locker_lock_grant_seconds_bucket{job="locker", instance="a", le="+Inf"}', values: '0+10x80'}
    alert_rule_test:
      - {alertname: LockerGrantsSlow, eval_time: 19m, exp_alerts: []}

  - name: a healthy node that is restarted once
    interval: 15s
    input_series:
      - {series: 'up{job="locker", instance="a"}', values: '1x10 0 0 1x70'}
      - {series: 'locker_probe_success{job="locker", instance="a"}', values: '1x10 _ _ 0 1x70'}
      - {series: 'locker_ready{job="locker", instance="a"}', values: '1x10 _ _ 0 1x70'}
      - {series: 'locker_peer_up{job="locker", instance="b", peer="1"}', values: '1x10 0 0 1x70'}
      - {series: 'locker_peer_late{job="locker", instance="b", peer="1"}', values: '0x9 1 0x72'}
      - {series: 'locker_commands_total{job="locker", instance="a"}', values: '0+100x80'}
      - {series: 'locker_operations_failed_total{job="locker", instance="a", reason="no_quorum"}', values: '0x80'}
      - {series: 'locker_limit_hits_total{job="locker", instance="a", limit="clients"}', values: '0x80'}
      - {series: 'locker_state_file_errors_total{job="locker", instance="a"}', values: '0x80'}
      - {series: 'locker_access_denied_total{job="locker", instance="a", reason="auth"}', values: '0x10 1x70'}
      - {series: 'locker_tls_certificate_expires_seconds{job="locker", instance="a", certificate="server"}', values: '7776000x80'}
      - {series: 'locker_tls_files_refused{job="locker", instance="a"}', values: '0x80'}
      - {series: 'locker_lacking_seconds{job="locker", instance="a"}', values: '0x12 60-15x4 0x65'}
      - {series: 'locker_reload_hung_seconds{job="locker", instance="a"}', values: '0x11 8 0x70'}
      - {series: 'locker_leases{job="locker", instance="a"}', values: '10x80'}
      - {series: 'locker_leases_limit{job="locker", instance="a"}', values: '4000000x80'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 19m, exp_samples: []}
