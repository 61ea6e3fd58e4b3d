# Alert rules for Prometheus: add this file to `rule_files`. docs/reference/metrics.md describes the metrics.
groups:
  - name: laminarmq
    rules:
      - alert: LaminarmqNotReady
        expr: laminarmq_ready == 0 or up{job="laminarmq"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The broker {{ $labels.instance }} does not accept clients"
          action: "Open /readyz of the broker for the reason, and read its log."
      - alert: LaminarmqWritesRejected
        expr: laminarmq_disk_accepts_writes == 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full: produce requests are rejected"
          action: "Free space with `laminarmq topic trim`, `laminarmq topic delete` or a shorter retention."
      - alert: LaminarmqDiskAlmostFull
        expr: laminarmq_disk_free_bytes / laminarmq_disk_total_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free space"
          action: "Add disk space, or shorten the retention."
      - alert: LaminarmqDataDirectoryMissing
        expr: laminarmq_partitions_without_directory > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.instance }} are offline: the node was started without their data directory"
          action: "Mount the disk, and restart the node with it. If it is lost, `laminarmq cluster health` names the next step."
      - alert: LaminarmqTooFewReplicas
        expr: max by (topic, partition) (laminarmq_partition_under_min_in_sync) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partition {{ $labels.partition }} of {{ $labels.topic }} rejects acks=all: too few replicas are in sync"
          action: "Start the missing nodes; `laminarmq cluster health` names them."
      - alert: LaminarmqUnderReplicated
        expr: sum(kafka_topic_partition_under_replicated_partition) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have fewer replicas in sync than configured"
          action: "`laminarmq cluster health` names the nodes."
      - alert: LaminarmqReplicasInDoubt
        expr: sum(laminarmq_partitions_in_doubt) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas may be missing records and wait for another replica"
          action: "Start the nodes that are down."
      - alert: LaminarmqConsumerLagGrows
        # The first series goes on growing while retention deletes unread records. The second one also has groups without a commit.
        expr: >-
          (max by (consumergroup, topic) (delta(kafka_consumergroup_lag_sum[15m])) > 0 and max by (consumergroup, topic) (kafka_consumergroup_lag_sum) > 10000)
          or (max by (consumergroup, topic) (delta(laminarmq_group_unread_records[15m])) > 0 and max by (consumergroup, topic) (laminarmq_group_unread_records) > 10000)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.consumergroup }} falls behind in {{ $labels.topic }}"
          action: "Check its consumers with `laminarmq group describe {{ $labels.consumergroup }}`."
      - alert: LaminarmqRequestsWait
        expr: laminarmq_request_wait_seconds >= 30
        labels: {severity: critical}
        annotations:
          summary: "A request has waited {{ $value }} s on {{ $labels.instance }} for {{ $labels.resource }}"
          action: "`laminarmq cluster health` names the clients that hold it, with the next step."
      - alert: LaminarmqSlowClientsEvicted
        expr: increase(laminarmq_connections_evicted_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps closing connections of slow clients, because others need their memory"
          action: "The log of the broker names them. Check their network, or raise --memory."
      - alert: LaminarmqClockDiffers
        expr: laminarmq_clock_difference_seconds != 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from those of other nodes by {{ $value }} s"
          action: "`laminarmq cluster health` says which clock to set."
      - alert: LaminarmqRetentionHeld
        expr: laminarmq_partitions_retention_held > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.instance }} keep expired records, because its time is in doubt"
          action: "`laminarmq cluster health` says whether to set a clock, or to run `laminarmq cluster confirm-time`."
      - alert: LaminarmqCorruptSegments
        expr: laminarmq_corrupt_segments > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} corrupt segments"
          action: "`laminarmq cluster health` names them, with the next step. Check the disk."
      - alert: LaminarmqDiskHangs
        expr: laminarmq_disk_hung_seconds > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A disk operation of {{ $labels.instance }} has not returned for {{ $value | humanizeDuration }}"
          action: "Check the disk and the kernel's log; replace the disk if it does not recover."
      - alert: LaminarmqDiskHungRecently
        expr: max_over_time(laminarmq_disk_slow[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has hung in the last 15 minutes"
          action: "The log of the broker names the operation. Check the disk and the kernel's log."
      - alert: LaminarmqSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(laminarmq_flush_duration_seconds_bucket[5m]))) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in 100 syncs to the disk of {{ $labels.instance }} takes longer than {{ $value | humanizeDuration }}"
          action: "Check the disk; produce requests wait for it."
      - alert: LaminarmqFewFileDescriptors
        expr: process_open_fds{job="laminarmq"} / process_max_fds{job="laminarmq"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          action: "Raise the limit of open files (`LimitNOFILE` of the service)."
      - alert: LaminarmqCertificateExpires
        expr: (laminarmq_certificate_expiry_timestamp_seconds > 0) - time() < 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "Replace the files of `--tls-cert` and `--tls-key`. With `--secure`, the log says why it was not renewed."
      - alert: LaminarmqLoginsFail
        expr: rate(laminarmq_logins_total{result="failed"}[5m]) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $value | humanize }} logins per second"
          action: "The audit log names the users and their addresses."
      - alert: LaminarmqAuditLogIncomplete
        expr: increase(laminarmq_audit_lines_dropped_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Events are missing in the audit log of {{ $labels.instance }}"
          action: "Check the disk of the audit log, and look in it for a client that is denied again and again."
      - alert: LaminarmqQueueStalled
        expr: max by (group, topic, reason) (laminarmq_queue_stalled) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} takes up no further jobs of {{ $labels.topic }} ({{ $labels.reason }})"
          action: "Check why its workers do not finish their jobs, and the log of the broker."
      - alert: LaminarmqDeadLettersBlocked
        expr: max by (group, topic) (laminarmq_queue_dead_letters_blocked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} cannot store the dead letters of {{ $labels.topic }}"
          action: "The jobs are kept. `laminarmq cluster health` says what is wrong with their destination."
      - alert: LaminarmqJobsWithoutWorkers
        expr: max by (group, topic) (laminarmq_queue_unserved_seconds{topic!~"dlq[.].*"}) > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has taken none of the ready jobs in a partition of {{ $labels.topic }} for {{ $value | humanizeDuration }}"
          action: "Start more workers, or delete the group if it is no longer used."
      - alert: LaminarmqJobsFailed
        expr: sum by (group, topic) (increase(laminarmq_queue_dead_letters_total[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has moved jobs of {{ $labels.topic }} to the dead letters"
          action: "Find out why they have failed; then `laminarmq queue redrive` returns those of a queue."
      - alert: LaminarmqJobsDropped
        expr: sum by (group, topic) (increase(laminarmq_queue_dropped_total[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has lost unfinished records of {{ $labels.topic }}"
          action: "Give the group a topic for dead letters, and the topic a longer retention, or use a declared queue."
      - alert: LaminarmqOldJobKeepsDiskSpace
        expr: laminarmq_queue_oldest_job_age_seconds{kind="queue"} > 86400 and on (instance) (laminarmq_disk_free_bytes / laminarmq_disk_total_bytes < 0.2)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A job of {{ $labels.topic }} that is {{ $value | humanizeDuration }} old keeps all later records, and the disk of {{ $labels.instance }} is filling up"
          action: "`laminarmq queue peek` shows the oldest jobs. Let workers finish them, or add disk space."
      - alert: LaminarmqBackupTooOld
        expr: laminarmq_backup_age_seconds > laminarmq_backup_age_seconds_max
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no complete restore point of the last {{ $value | humanizeDuration }}"
          action: "`laminarmq backup status` has the cause. No backup has the records since then."
      - alert: LaminarmqBackupFailing
        expr: laminarmq_backup_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports that the backup or its expiry keeps failing"
          action: "`laminarmq backup status` has the cause and the next step."
      - alert: LaminarmqTierUnreadable
        expr: increase(laminarmq_tier_download_errors_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot read records from tiered storage, so their consumers wait"
          action: "`laminarmq cluster health` names the partition and the cause."
      - alert: LaminarmqMirrorFailing
        expr: max by (topic) (laminarmq_mirror_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror of {{ $labels.topic }} does not run, has stopped, or lags too far"
          action: "`laminarmq mirror status` has the cause and the next step."
