# Alert rules for kvd. Scrape each cluster in a job of its own, whose name begins with "kvd".
#
# A node with several cores reports each series once per process, with the label "core". A rule about the machine
# aggregates that label away, and a rule about a process keeps it.
groups:
  - name: kvd-availability
    rules:
      - alert: KvdNodeDown
        expr: up{job=~"kvd.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
          action: "Start the node, or read its log to see why it stopped. Do not stop another node meanwhile."

      - alert: KvdNoTargets
        expr: absent(up{job=~"kvd.*"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus knows no kvd node."
          action: "Check that the nodes exist, and that the name of their scrape job begins with kvd."

      - alert: KvdNodeNotServing
        expr: up{job=~"kvd.*"} == 1 unless on (job, instance) kvd_up{job=~"kvd.*"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs, but has not finished starting."
          action: 'Read its log. If it waits to join, run "kvctl cluster status" on a member.'

      - alert: KvdCoreDown
        expr: kvd_core_up{job=~"kvd.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A process of {{ $labels.instance }}{{ with $labels.core }} ({{ . }}){{ end }} does not answer."
          action: "Read the log of the node, which restarts the process by itself. Check for out-of-memory kills."

      - alert: KvdNodeRestarting
        expr: max by (job, instance) (changes(process_start_time_seconds{job=~"kvd.*"}[30m])) >= 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes."
          action: >-
            Read the log before each start. Exit code 70 means a failing disk; a kill usually means too little memory.

      - alert: KvdPeerUnreachable
        expr: count by (job, peer) (kvd_peer_reachable{job=~"kvd.*"} == 0)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} members of {{ $labels.job }} cannot reach {{ $labels.peer }}."
          action: >-
            Run "kvctl status". If the member runs, check the network to its peer port, its certificate and its peer
            secret.

      - alert: KvdPeerSlow
        expr: max by (job, peer) (avg_over_time(kvd_peer_slow{job=~"kvd.*"}[5m])) > 0.5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} of {{ $labels.job }} is much slower than the other members."
          action: >-
            Requests avoid it, so the others carry its load. Check its disk latency, its CPU limit and its network.

      - alert: KvdDatabaseUnavailable
        expr: min by (job, instance, database) (kvd_database_available{job=~"kvd.*"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reaches no leader of consistent database {{ $labels.database }}, or of some of its shards."
          action: 'Each shard needs a majority of its voters. "kvctl status" names the shards, and the members to start.'

      - alert: KvdDatabaseReplicaBehind
        expr: max by (job, database, replica) (kvd_database_lag_entries{job=~"kvd.*"}) > 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.replica }} lacks {{ $value }} log entries of consistent database {{ $labels.database }}."
          action: "Do not stop another voter. Start that member, or check its disk and its network."

      - alert: KvdStandbyBehind
        expr: max by (job, database) (kvd_database_standby_lag_seconds{job=~"kvd.*"}) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Standby database {{ $labels.database }} of {{ $labels.job }} is more than a minute behind its source."
          action: 'Check that "kvctl standby follow" runs, and that it reaches both clusters.'

      - alert: KvdDatabaseElections
        expr: max by (job, database) (changes(kvd_database_term{job=~"kvd.*"}[15m])) > 8
        labels: { severity: warning }
        annotations:
          summary: "The leader of consistent database {{ $labels.database }} of {{ $labels.job }} keeps changing."
          action: "Each election delays clients. Check the voters for pauses, CPU limits and packet loss."

      - alert: KvdRequestsFailing
        expr: |
          sum by (job) (rate(kvd_write_failed_total{job=~"kvd.*"}[2m])
          + rate(kvd_read_failed_total{job=~"kvd.*"}[2m])) > 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "Requests to {{ $labels.job }} miss their quorum."
          action: 'Run "kvctl status", and bring back the members that are down, full or overloaded.'

      - alert: KvdWritesUncertain
        expr: sum by (job) (rate(kvd_write_indeterminate_total{job=~"kvd.*"}[2m])) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "Writes to {{ $labels.job }} end without a known outcome."
          action: >-
            Look for a slow or unreachable member with "kvctl status". Clients must not blindly retry increments or
            pushes.

      - alert: KvdRequestsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (job, instance, kind, le) (rate(kvd_command_duration_seconds_bucket{job=~"kvd.*", kind!="other"}[5m]))
          ) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 {{ $labels.kind }} latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          action: 'Check CPU and disk on the dashboard, and run "kvctl hot" and "kvctl cluster advise".'

  - name: kvd-data
    rules:
      - alert: KvdNotWritable
        expr: kvd_up{job=~"kvd.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ $labels.instance }}{{ with $labels.core }} ({{ . }}){{ end }} takes no writes, because its disk is full
            or failing.
          action: >-
            Free space or enlarge the disk, and the node resumes by itself. If there is space, look for ERROR in its
            log.

      - alert: KvdDiskFillingUp
        expr: |
          max by (job, instance) (
            kvd_engine_space_free_bytes{job=~"kvd.*"} < 2 * kvd_engine_space_reserve_bytes{job=~"kvd.*"}
            or predict_linear(kvd_engine_space_free_bytes{job=~"kvd.*"}[1h], 6 * 3600) < kvd_engine_space_reserve_bytes{job=~"kvd.*"}
          )
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full, or will be within six hours."
          action: "Enlarge the disk, add nodes or delete keys."

      - alert: KvdRebuildSlow
        expr: sum by (job, instance) (kvd_slots_missing{job=~"kvd.*"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been rebuilding for 30 minutes, and lacks {{ $value }} slots."
          action: >-
            Do not stop another node. "kvctl status" shows the progress; if there is none, start the members that are
            down.

      - alert: KvdHintsPilingUp
        expr: sum by (job, target) (kvd_hints_pending_slots{job=~"kvd.*"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Writes for {{ $labels.target }} have been waiting as hints for 30 minutes."
          action: 'Bring that member back or free its disk. If it is gone for good, run "kvctl cluster lost".'

      - alert: KvdCorruptionFound
        expr: |
          increase(kvd_damaged_places_found_total{job=~"kvd.*"}[1h]) > 0
          # The first scrub runs 2 s after the start, so the first scrape may already include what it found.
          or (kvd_damaged_places_found_total{job=~"kvd.*"} > 0 and kvd_uptime_seconds{job=~"kvd.*"} < 3600)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.core }} ({{ . }}){{ end }} has found corrupted data."
          action: >-
            The node repairs itself from other replicas. Check the disk with "smartctl -a", and replace it if this
            repeats.

      - alert: KvdCorruptionNotRepaired
        expr: kvd_damaged_places_found_total{job=~"kvd.*"} > kvd_damaged_places_healed_total{job=~"kvd.*"}
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.core }} ({{ . }}){{ end }} cannot repair corrupted data."
          action: '"kvctl status" names the slots. Start their other owners; if there are none, restore a backup.'

      - alert: KvdCompactionBehind
        expr: kvd_engine_compaction_debt_bytes{job=~"kvd.*"} > 2 ^ 30 or kvd_engine_write_delay_ms{job=~"kvd.*"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: >-
            Compaction on {{ $labels.instance }}{{ with $labels.core }} ({{ . }}){{ end }} does not keep up with the
            writes.
          action: "Lower the write rate, use a faster disk or add nodes."

      - alert: KvdBackupStale
        # After 26 hours, or after 30 minutes if the cluster has recently had five backups within an hour.
        expr: >-
          time() - (max by (job) (kvd_backup_last_success_timestamp_seconds{job=~"kvd.*"}) > 0) > 26 * 3600
          or time() - (max by (job) (kvd_backup_last_success_timestamp_seconds{job=~"kvd.*"}) > 0) > 1800
          and max by (job) (max_over_time(changes(kvd_backup_last_success_timestamp_seconds{job=~"kvd.*"}[1h])[26h:30m])) >= 5
        labels: { severity: warning }
        annotations:
          summary: "The last complete backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old."
          action: 'Run "kvctl backup LOCATION", and find out why the scheduled one fails.'

      - alert: KvdBackupMissing
        expr: max by (job) (kvd_backup_last_success_timestamp_seconds{job=~"kvd.*"}) == 0
        for: 26h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has never been backed up."
          action: 'Run "kvctl backup LOCATION --every 5m" as a service. Replicas do not protect against an accidental delete.'

  - name: kvd-machines
    rules:
      - alert: KvdClockWrong
        expr: max by (job, instance) (abs(kvd_clock_ahead_seconds{job=~"kvd.*"})) > 30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off the time of the cluster."
          action: 'Check NTP with "timedatectl". From 60 s on, the node ignores its own clock.'

      - alert: KvdMemoryHigh
        expr: process_resident_memory_bytes{job=~"kvd.*"} > 1.1 * kvd_memory_max_bytes{job=~"kvd.*"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.instance }}{{ with $labels.core }} ({{ . }}){{ end }} uses more memory than max-memory-bytes.
          action: >-
            Look for very large values and for clients that do not read their replies. Raise max-memory-bytes and the
            memory limit.

      - alert: KvdConnectionsRefused
        expr: sum by (job, instance) (rate(kvd_client_connections_refused_total{job=~"kvd.*"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses client connections."
          action: >-
            Find the client that leaks connections with CLIENT LIST. If the log has few-open-files, raise the limit of
            open files.

      - alert: KvdMixedVersions
        expr: count by (job) (count by (job, version) (kvd_build_info{job=~"kvd.*"})) > 1
        for: 4h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has been running several releases for four hours."
          action: 'Finish the upgrade one node at a time. "kvctl status" shows the release of each.'

  - name: kvd-security
    rules:
      - alert: KvdCertificateExpiresSoon
        expr: min by (job, instance) (kvd_tls_certificate_expiry_timestamp_seconds{job=~"kvd.*"}) - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }}, or its authority, expires within 14 days."
          action: "Replace the files. The node reloads them without a restart."

      - alert: KvdCertificateExpiresNow
        expr: min by (job, instance) (kvd_tls_certificate_expiry_timestamp_seconds{job=~"kvd.*"}) - time() < 2 * 86400
        labels: { severity: critical }
        annotations:
          summary: >-
            The certificate of {{ $labels.instance }}, or its authority, expires within two days or has expired.
          action: "Replace the files now. Clients and peers refuse an expired certificate."

      - alert: KvdAuthorityExpiresSoon
        expr: min by (job, instance) (kvd_tls_authority_expiry_timestamp_seconds{job=~"kvd.*"}) - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "An authority that {{ $labels.instance }} trusts expires within 14 days or has expired."
          action: 'Renew it, or remove it from the tls-ca-file. "kvctl status" names it.'

      - alert: KvdCertificateFilesUnusable
        expr: max by (job, instance) (kvd_tls_files_unusable{job=~"kvd.*"}) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses its new certificate files, and would not start again."
          action: 'Replace the files before the node restarts. "kvctl status" says what is wrong with them.'

      - alert: KvdLoginsFailing
        expr: sum by (job) (increase(kvd_client_auth_failures_total{job=~"kvd.*"}[5m])) > 20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} keeps rejecting logins."
          action: "The log event client-auth-failed has the address. Correct that client's password, or block it."

      - alert: KvdTlsHandshakesFailing
        expr: sum by (job) (increase(kvd_tls_refusals_total{job=~"kvd.*"}[5m])) > 20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} keeps rejecting TLS handshakes."
          action: >-
            The log has the address and the reason. Usually a client uses plain text or trusts another authority.
