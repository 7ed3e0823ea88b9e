# Alert rules for Trine. One scrape job holds the members of one cluster.
groups:
  - name: trine-members
    rules:
      - alert: TrineNotScraped
        expr: |
          absent(up{job="trine"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Prometheus has no target in the job {{ $labels.job }}, so no other alert of Trine can fire.'
          description: Name the scrape job so, or print the rules with trine monitoring rules --job NAME.

      - alert: TrineMemberDown
        expr: |
          up{job="trine"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} does not answer.'
          description: Start the member. If it ends again, its last log line says why.

      - alert: TrineMemberUnreachable
        expr: |
          max by (job) (trine_members_unreachable{job="trine"}) > sum by (job) (1 - up{job="trine"})
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: 'A member of {{ $labels.job }} is gone with its scrape target, or is cut off from another.'
          description: trine doctor names it. Start it, mend the network, or remove it from the cluster.

      - alert: TrineNoQuorum
        expr: |
          sum by (job) (up{job="trine"}) == 0
          or max by (job) (etcd_server_has_leader{job="trine"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No member of {{ $labels.job }} reports a leader, so writes fail.'
          description: Start a majority of the voters, and check the network between them. trine doctor names the missing ones.

      - alert: TrineNoLeader
        expr: |
          etcd_server_has_leader{job="trine"} == 0
          and on (job) etcd_server_has_leader{job="trine"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has no leader, although other members have one. Its clients fail.'
          description: Check the network and the certificates between the members. Its log says why it cannot connect.

      - alert: TrineLeaderChanges
        expr: |
          max by (job) (increase(etcd_server_leader_changes_seen_total{job="trine"}[15m])) >= 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The leader of {{ $labels.job }} changes often. Writes fail during each election.'
          description: Look for a slow disk, a busy machine or lost packets. On a slow network raise --election-timeout.

      - alert: TrineMemberBehind
        expr: |
          max by (job) (etcd_server_proposals_committed_total{job="trine"} offset 2m)
            - on (job) group_right etcd_server_proposals_applied_total{job="trine"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has not applied what was committed 2 minutes ago.'
          description: Check its disk, its CPU and its network. Restart no other member until it has caught up.

      - alert: TrineMixedVersions
        expr: |
          count by (job) (count by (job, version) (trine_version{job="trine"})) > 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: 'The members of {{ $labels.job }} run different releases.'
          description: Complete the upgrade, one member at a time.

      - alert: TrineClockSkew
        expr: |
          abs(trine_clock_seconds{job="trine"} - timestamp(trine_clock_seconds{job="trine"})) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from that of Prometheus by {{ $value | humanizeDuration }}.'
          description: Turn on time synchronization. Certificates, tokens and backup schedules depend on the clock.

      - alert: TrineCertificateExpiring
        expr: |
          (trine_certificate_expiry_timestamp_seconds{job="trine"} > 0) - time() < 30 * 86400 >= 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A certificate of {{ $labels.instance }} or of a client expires in {{ $value | humanizeDuration }}.'
          description: trine doctor says which one, and how to renew it.

      - alert: TrineCertificateLastDay
        expr: |
          (trine_certificate_expiry_timestamp_seconds{job="trine"} > 0) - time() < 86400
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'A certificate of {{ $labels.instance }} or of a client has expired, or expires within a day.'
          description: trine doctor says which one, and how to renew it.

  - name: trine-data
    rules:
      - alert: TrineNoSpace
        expr: |
          max by (job) (etcd_debugging_server_alarms{job="trine", alarm_type="NOSPACE"}) == 1
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.job }} refuses writes, because the quota or the disks were full.'
          description: trine doctor says which, and what fills the quota. Make room, then run etcdctl alarm disarm, unless the members have --quota-auto-disarm.

      - alert: TrineCorrupt
        expr: |
          max by (job) (etcd_debugging_server_alarms{job="trine", alarm_type="CORRUPT"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The alarm CORRUPT has stopped {{ $labels.job }}.'
          description: trine doctor says whether a move raised it, or members hold different data.

      - alert: TrineQuotaNearlyFull
        expr: |
          max by (job) (
            etcd_mvcc_db_total_size_in_use_in_bytes{job="trine"} / etcd_server_quota_backend_bytes{job="trine"}
          ) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }} uses {{ $value | humanizePercentage }} of its quota. At 100% it refuses writes.'
          description: trine doctor shows what fills it. Delete keys, run trine compact, or raise --quota-backend-bytes.

      - alert: TrineLimitNearlyReached
        expr: |
          max by (job, prefix) (
            trine_limit_used_bytes{job="trine"} / trine_limit_bytes{job="trine"}
          ) >= 0.8
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.prefix }} in {{ $labels.job }} uses {{ $value | humanizePercentage }} of its limit. At 100% new keys are refused.'
          description: trine top shows who writes there. Stop that client and delete what it made, or raise the limit as trine doctor says.

      - alert: TrineCompactionLag
        expr: |
          min by (job) (
            trine_uncompacted_revisions{job="trine"}
            and (
              trine_uncompacted_revisions{job="trine"} >= 100000
              or trine_history_bytes{job="trine"} / etcd_server_quota_backend_bytes{job="trine"} >= 0.25
            )
            and etcd_debugging_mvcc_compact_revision{job="trine"}
              < etcd_debugging_mvcc_current_revision{job="trine"} offset 2h
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Compaction of {{ $labels.job }} is {{ $value | humanize }} revisions and over 2 hours behind.'
          description: Run trine compact. Then check --etcd-compaction-interval of kube-apiserver, or set --auto-compaction-retention.

      - alert: TrineBackupTooOld
        expr: |
          time() - max by (job) (trine_backup_last_success_timestamp_seconds{job="trine"} > 0)
            > 2 * max by (job) (trine_backup_interval_seconds{job="trine"} > 0)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: 'The last good backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old.'
          description: The logs of the members say why backups fail. Until that is mended, run trine snapshot save.

      - alert: TrineBackupMissing
        expr: |
          max by (job) (trine_backup_last_success_timestamp_seconds{job="trine"}) == 0
          and time() - min by (job) (process_start_time_seconds{job="trine"})
            > 2 * max by (job) (trine_backup_interval_seconds{job="trine"} > 0)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.job }} has a backup schedule, but no good backup.'
          description: The logs of the members say why backups fail. Until that is mended, run trine snapshot save.

      - alert: TrineBackupFailing
        expr: |
          increase(trine_backup_failures_total{job="trine"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A backup failed on {{ $labels.instance }} within the last hour.'
          description: Its log says why. Check the space and the permissions of --backup-dir.

      - alert: TrineArchiveBehind
        expr: |
          time() - max by (job) (trine_archive_end_timestamp_seconds{job="trine"})
            > 120 + 2 * max by (job) (trine_archive_interval_seconds{job="trine"} > 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The archive of changes of {{ $labels.job }} gets no new segments.'
          description: The logs of the members say why. Until that is mended, a restore loses all writes since its end.

      - alert: TrineArchiveGap
        expr: |
          trine_archive_gaps_total{job="trine"} > 0
            unless trine_archive_gaps_total{job="trine"} <= trine_archive_gaps_total{job="trine"} offset 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} found a gap in the archive of changes within the last hour.'
          description: trine backup list shows which times cannot be restored. The member takes a new backup by itself.

  - name: trine-machines
    rules:
      - alert: TrineEncryptionKeysUnreadable
        expr: |
          increase(trine_encryption_reload_failures_total{job="trine"}[15m]) > 1
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reload its encryption keys, and could not start again.'
          description: Its log says why. Repair the key file or command before you restart it.

      - alert: TrineDiskFull
        expr: |
          trine_disk_full{job="trine"} == 1
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full. It acknowledges no writes.'
          description: Free 128 MiB or more. The member catches up by itself.

      - alert: TrineTwoHistories
        expr: |
          trine_members_with_another_history{job="trine"} > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} and another member have different histories.'
          description: Each may hold writes that the other lacks. trine doctor shows both.

      - alert: TrineWritesLost
        expr: |
          trine_folders_with_lost_writes{job="trine"} > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has old files with writes that the cluster may lack.'
          description: Read the file LOST-WRITES in its data directory's folder before-join-TIME.

      - alert: TrineMemberRepaired
        expr: |
          trine_unacknowledged_repairs{job="trine"} > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has replaced its data directory, or a damaged file.'
          description: Check its disk, and that its volume is mounted. Then run trine acknowledge DIR on its machine.

      - alert: TrineDirectoryRefused
        expr: |
          trine_directory_refused{job="trine"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} serves no client: its data is outdated or incomplete.'
          description: trine doctor and its log say what it waits for.

      - alert: TrineDiskStalled
        expr: |
          trine_disk_stalled{job="trine"} == 1
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.instance }} does not complete a sync.'
          description: Check that disk or volume, and the kernel's log. The member resumes by itself.

      - alert: TrineDiskLow
        expr: |
          trine_disk_available_bytes{job="trine"}
            < etcd_mvcc_db_total_size_in_use_in_bytes{job="trine"} + 256 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free.'
          description: Free space. Snapshots, backups and defragmentation need room for a copy of the data.

      - alert: TrineDiskSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="trine"}[5m])) > 0.128
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '1% of the syncs on {{ $labels.instance }} take over {{ $value | humanizeDuration }}. Writes wait for them.'
          description: Move other work off that disk, or give the journal a disk of its own with --wal-dir.

      - alert: TrineMemoryNearLimit
        expr: |
          trine_memory_used_bytes{job="trine"} / (trine_memory_limit_bytes{job="trine"} > 0) >= 0.9
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the memory of {{ $labels.instance }} is in use. At the limit the kernel ends or throttles it.'
          description: Raise the limit, or run trine compact and restart the member with a lower quota.

      - alert: TrineOpenFilesNearLimit
        expr: |
          process_open_fds{job="trine"} / process_max_fds{job="trine"} >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit of open files.'
          description: Raise LimitNOFILE, or find the client that opens so many connections.

  - name: trine-requests
    rules:
      - alert: TrineRequestsSlow
        expr: |
          sum by (job, instance) (rate(trine_slow_requests_total{job="trine"}[5m]))
            / sum by (job, instance) (rate(grpc_server_started_total{job="trine"}[5m])) >= 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} are slow.'
          description: The warnings "request stats" in its log name them and their clients.

      - alert: TrineRequestsFailing
        expr: |
          sum by (job, instance) (rate(grpc_server_handled_total{job="trine", grpc_type="unary",
            grpc_code=~"Unavailable|DeadlineExceeded|ResourceExhausted|Internal|DataLoss"}[5m]))
            / sum by (job, instance) (rate(grpc_server_handled_total{job="trine", grpc_type="unary"}[5m])) >= 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail.'
          description: Run trine doctor.

      - alert: TrineStorageDamaged
        expr: |
          trine_storage_damaged{job="trine"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A file of {{ $labels.instance }} is damaged, and the member has not repaired it yet.'
          description: Do not kill the member. Its log says what the repair lacks.

      - alert: TrineStorageDamageFound
        expr: |
          increase(trine_storage_damage_found_total{job="trine"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has found damage in its store or journal.'
          description: The member repairs that from its memory. Check its disk.

      - alert: TrineInternalErrors
        expr: |
          sum by (job, instance) (increase(trine_internal_errors_total{job="trine"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Requests to {{ $labels.instance }} have met a bug of Trine. They failed, and the member goes on.'
          description: Report the lines "internal error" of its log.

      - alert: TrineWatchersBehind
        expr: |
          etcd_debugging_mvcc_slow_watcher_total{job="trine"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Watchers of {{ $labels.instance }} do not keep up. A compaction cancels them.'
          description: Look for a client that is overloaded or hangs.
