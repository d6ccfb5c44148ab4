# Alerts for Prometheus. What to do about each: README.md beside this file.
#
#   rule_files: [/etc/prometheus/locker-alerts.yml]
#   scrape_configs:
#     - job_name: locker
#       static_configs: [{targets: ["10.0.0.1:7701", "10.0.0.2:7701", "10.0.0.3:7701"]}]
#
# The targets are what the nodes have as --http. Of another job than "locker" change the first rule.
groups:
  - name: locker
    rules:
      - alert: LockerNodeDown
        expr: up{job="locker"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "The node is down, starting for a minute already, or not reachable from Prometheus."

      - alert: LockerGrantsNothing
        expr: locker_probe_success == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot take a lock"
          description: "The node tries to take a lock of its own each time it is asked, and fails. Its clients fail too."

      - alert: LockerNotReady
        expr: locker_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "/ready on that address says what the node waits for."

      - alert: LockerPeerUnlinked
        expr: locker_peer_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no link to node {{ $labels.peer }}"
          description: "Where both nodes are up, the network between their --peer-listen addresses is broken."

      - alert: LockerPeerLate
        expr: avg_over_time(locker_peer_late[5m]) > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "messages of node {{ $labels.peer }} reach {{ $labels.instance }} too late"
          description: "The link is up, but too slow for --attempt-time. Late votes do not count."

      - alert: LockerReplicaLags
        expr: locker_replica_lag_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the replica {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: "What it answers to READ and HOLDER is that old."

      - alert: LockerOperationsFail
        expr: >-
          sum by (job, instance) (rate(locker_operations_failed_total{reason!="limit"}[5m]))
          > 0.01 * sum by (job, instance) (rate(locker_commands_total[5m]))
          and sum by (job, instance) (rate(locker_commands_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "more than 1 % of the commands at {{ $labels.instance }} end without a majority"
          description: "Masters are unreachable or too slow to answer in time."

      # Just above the end of a bucket. Inside one, Prometheus guesses.
      - alert: LockerGrantsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(locker_lock_grant_seconds_bucket[5m])))
          > 0.27
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1 of 100 locks at {{ $labels.instance }} takes longer than {{ $value | humanizeDuration }}"
          description: "That is the time to grant a free lock, without waiting for another holder."

      - alert: LockerNearLimit
        expr: >-
          locker_leases / locker_leases_limit > 0.8
          or locker_lease_memory_bytes / locker_lease_memory_limit_bytes > 0.8
          or locker_clients / locker_clients_limit > 0.8
          or process_open_fds{job="locker"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of a limit"
          description: "Of --max-leases, --max-memory, --max-clients or open files: the page of the node shows which."

      - alert: LockerLimitReached
        expr: increase(locker_limit_hits_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has reached its limit of {{ $labels.limit }}"
          description: "Clients were refused or closed."

      - alert: LockerRecoveryNoRoom
        expr: increase(locker_recovery_no_room_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "the locks of the others do not fit into {{ $labels.instance }}"
          description: "Give it a greater --max-leases or --max-memory. After --max-lease it votes without these locks."

      - alert: LockerLacksLocks
        expr: locker_lacking_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} may lack locks that the others hold"
          description: "It has no room for them, or could not write its state file. Restart no other master meanwhile."

      - alert: LockerStateFileUnwritable
        expr: increase(locker_state_file_errors_total[2m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its state file"
          description: "Within a minute it votes for no new lock. The log has the cause."

      - alert: LockerAccessDenied
        expr: increase(locker_access_denied_total[10m]) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses clients: {{ $labels.reason }}"
          description: "A login or a right was changed on one side only, or somebody tries passwords. The log has addresses."

      - alert: LockerCertificateEnds
        expr: locker_tls_certificate_expires_seconds < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "a certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}: {{ $labels.certificate }}"
          description: "Put a new one in its place: it is in force within 10 s. After its end clients (server, ca) or other nodes (peer, peer_ca) do not connect."

      - alert: LockerCertificateRefused
        expr: locker_tls_files_refused == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not take over a new certificate or secret"
          description: "The old one stays in force, but the next start may fail. The log says which file is wrong."

      - alert: LockerReloadHangs
        expr: locker_reload_hung_seconds > 60
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot read its users, secret or certificates: a mount hangs"
          description: "Nothing is revoked or renewed there until the mount answers. The log names the file."
