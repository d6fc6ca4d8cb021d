# Alerts for a storage cluster and its validators. Cluster-wide metrics come from the metadata leader.
#
# Severities: `error` pages, `warning` can wait until morning, `info` only inhibits other alerts, and `none` is the
# always-firing watchdog. The scrape configuration adds the label `cluster`, so that one Prometheus can monitor several
# clusters.
#
# The leader's metrics are absent during an election, and a new leader needs a minute to notice some faults. Alerts on
# those metrics therefore have `keep_firing_for`, which needs Prometheus 2.42.
groups:
  - name: wmall-watching
    rules:
      - alert: WmallWatchdog
        expr: vector(1)
        labels:
          severity: none
        annotations:
          summary: This alert always fires. If it stops arriving, alert delivery is broken.
          runbook: docs/runbook.md#wmallwatchdog
      - alert: WmallProcessDown
        expr: up{job="wmall"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}.'
          runbook: docs/runbook.md#wmallprocessdown
      - alert: WmallUnwatched
        expr: absent(up{job="wmall"})
        for: 2m
        labels:
          severity: error
        annotations:
          summary: Prometheus has no targets in the job wmall.
          runbook: docs/runbook.md#wmallunwatched
      # When every process of a role is down, its series disappear, so compare with the roles seen in the last day.
      - alert: WmallRoleGone
        expr: >
          count by (cluster, role) (last_over_time(wmall_build_info[1d]))
          unless on (cluster, role) count by (cluster, role) (wmall_build_info)
        for: 1m
        labels:
          severity: error
        annotations:
          summary: 'Every {{ $labels.role }} process of the cluster is down or unreachable.'
          runbook: docs/runbook.md#wmallrolegone
      - alert: WmallProcessFlapping
        expr: changes(process_start_time_seconds{job="wmall"}[1h]) > 3
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} restarted {{ $value }} times in the last hour.'
          runbook: docs/runbook.md#wmallprocessflapping
      - alert: WmallVersionSkew
        expr: count by (cluster) (count by (cluster, version) (wmall_build_info)) > 1
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: 'The cluster has been running {{ $value }} different versions for a day.'
          runbook: docs/runbook.md#version_skew
      - alert: WmallCertificateEnds
        expr: wmall_certificate_seconds < 86400
        for: 10m
        labels:
          severity: error
        annotations:
          summary: 'The certificate of {{ $labels.instance }} has not been renewed and expires in {{ humanizeDuration $value }}.'
          runbook: docs/runbook.md#certificate_ends
      - alert: WmallCaEnds
        expr: min by (cluster) (wmall_ca_seconds) < 30 * 86400
        for: 10m
        labels:
          severity: error
        annotations:
          summary: 'The cluster CA expires in {{ humanizeDuration $value }}.'
          runbook: docs/runbook.md#ca_ends

  - name: wmall-store
    rules:
      - alert: WmallNoLeader
        expr: sum by (cluster) (wmall_raft_leader) == 0
        for: 1m
        labels:
          severity: error
        annotations:
          summary: There is no metadata leader. Writes and repairs have stopped.
          runbook: docs/runbook.md#wmallnoleader
      - alert: WmallLeaderChanges
        expr: max by (cluster) (increase(wmall_raft_term[15m])) > 5
        labels:
          severity: warning
        annotations:
          summary: The metadata nodes held more than five elections in 15 minutes.
          runbook: docs/runbook.md#wmallleaderchanges
      # One alert per finding of `wmall health`. `instance` is dropped so that alerts survive a leader change.
      # The excluded codes have their own alerts below, which use validator metrics and need no metadata node.
      # A cause pages if any of its consequences is an error.
      - alert: WmallPromiseBroken
        expr: >
          max by (cluster, code) (wmall_health{severity="error",code!~"CHAIN_AT_RISK|CHAIN_STOPPED|CHAIN_WAITS|VALIDATOR_DIVERGED|CHAIN_FORKED|ARCHIVE_GAP|VALIDATOR_DISK_FULL"}) == 1
          unless on (cluster, code) wmall_health_muted == 1
          or max by (cluster, code) (label_replace(max by (cluster, cause) (wmall_health_cause{severity="error"}), "code", "$1", "cause", "(.+)"))
        for: 1m
        keep_firing_for: 2m
        labels:
          severity: error
        annotations:
          summary: '`wmall health` reports the error {{ $labels.code }}.'
          description: >-
            {{ range printf "wmall_health_remedy{cluster=%q,code=%q}" $labels.cluster $labels.code | query }}{{ with .Labels.subjects }}Affected: {{ . }}. {{ end }}{{ .Labels.remedy }}{{ end }}
          runbook: 'docs/runbook.md#{{ $labels.code | toLower }}'
      # A new leader has not seen the last hour, over which NODE_FLAPPING counts.
      - alert: WmallPromiseAtRisk
        expr: >
          (max by (cluster, code) (wmall_health{severity="warning",code!~"ARCHIVE_WEAK|VALIDATOR_DISK_LOW|CHAIN_TIME_AHEAD|VALIDATOR_REJOINING|FOLLOWERS_OPEN"}) == 1
          or max by (cluster, code) (max_over_time(wmall_health{code="NODE_FLAPPING"}[1h])) == 1
          and on (cluster) changes(wmall_raft_term[1h]) > 0)
          unless on (cluster, code) wmall_health_muted == 1
        for: 10m
        keep_firing_for: 2m
        labels:
          severity: warning
        annotations:
          summary: '`wmall health` reports the warning {{ $labels.code }}.'
          description: >-
            {{ range printf "wmall_health_remedy{cluster=%q,code=%q}" $labels.cluster $labels.code | query }}{{ with .Labels.subjects }}Affected: {{ . }}. {{ end }}{{ .Labels.remedy }}{{ end }}
          runbook: 'docs/runbook.md#{{ $labels.code | toLower }}'
      # A failure that grows into an outage pages again, also if its first alert is silenced.
      - alert: WmallOutage
        expr: >
          max by (cluster, code) (label_replace(max by (cluster, cause)
          (wmall_health_cause{code=~"CHUNKS_UNAVAILABLE|WRITES_.*|CAPACITY_FULL|CHAIN_STOPPED|CHAIN_WAITS"}), "code", "$1", "cause", "(.+)"))
        for: 1m
        keep_firing_for: 2m
        labels:
          severity: error
        annotations:
          summary: 'Reads, writes or blocks have stopped because of {{ $labels.code }}.'
          description: >-
            {{ range printf "wmall_health_remedy{cluster=%q,code=%q}" $labels.cluster $labels.code | query }}{{ with .Labels.subjects }}Affected: {{ . }}. {{ end }}{{ .Labels.remedy }}{{ end }}
          runbook: 'docs/runbook.md#{{ $labels.code | toLower }}'
      # Alertmanager inhibits a finding's own alert with this one. It fires only while the cause has an alert that is
      # at least as severe, so nothing is silenced without a notification.
      - alert: WmallExplained
        expr: >
          max by (cluster, code, cause) (wmall_health_cause == 1)
          and on (cluster, cause) label_replace(ALERTS{alertstate="firing",severity="error"}, "cause", "$1", "code", "(.+)")
          or max by (cluster, code, cause) (wmall_health_cause{severity="warning"})
          and on (cluster, cause) label_replace(ALERTS{alertstate="firing",severity="warning"}, "cause", "$1", "code", "(.+)")
        keep_firing_for: 2m
        labels:
          severity: info
        annotations:
          summary: '{{ $labels.code }} is a consequence of {{ $labels.cause }}.'
          runbook: 'docs/runbook.md#{{ $labels.cause | toLower }}'
      - alert: WmallRepairDoesNotConverge
        expr: >
          max by (cluster) (wmall_tickets) > 0
          and max by (cluster) (wmall_tickets) >= max by (cluster) (wmall_tickets offset 1h)
        for: 2h
        keep_firing_for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} pieces are missing, and the number has not fallen for two hours.'
          runbook: docs/runbook.md#wmallrepairdoesnotconverge
      - alert: WmallNoBackup
        expr: min by (cluster) (wmall_backup_age_seconds) == Inf unless min by (cluster) (wmall_backup_lag_seconds) < Inf
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: No metadata node has a backup.
          runbook: docs/runbook.md#wmallnobackup
      - alert: WmallRot
        expr: increase(wmall_scrub_bad_pieces_total[1d]) > 0 or increase(wmall_replaced_corrupt_pieces_total[1d]) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Corrupt pieces were found on {{ $labels.instance }}. They are rebuilt automatically.'
          runbook: docs/runbook.md#wmallrot

      # Covers data nodes, metadata nodes and validators, since all of them wait for log syncs.
      - record: wmall:sync_seconds:p99
        expr: >
          histogram_quantile(0.99,
          sum by (cluster, instance, disk, le) (rate(wmall_disk_seconds_bucket{operation="sync"}[10m])))
      - alert: WmallDiskLags
        expr: >
          wmall:sync_seconds:p99 > 0.1
          and wmall:sync_seconds:p99 > on (cluster) group_left() 5 * quantile by (cluster) (0.5, wmall:sync_seconds:p99)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Disk {{ $labels.disk }} of {{ $labels.instance }} takes {{ humanizeDuration $value }} to sync (p99), over five times the median.'
          runbook: docs/runbook.md#disk_slow

  - name: wmall-chain
    rules:
      - record: wmall:chain_voters
        expr: max by (cluster) (wmall_chain_validators_connected) - sum by (cluster) (wmall_chain_abstains)
      # Muting CHAIN_AT_RISK must not hide the loss of the quorum.
      - alert: WmallChainAtRisk
        expr: >
          (wmall:chain_voters == max by (cluster) (wmall_chain_quorum)
          unless on (cluster) wmall_health_muted{code="CHAIN_AT_RISK"} == 1)
          or (wmall:chain_voters < max by (cluster) (wmall_chain_quorum)
          unless on (cluster) wmall_health_muted{code="CHAIN_STOPPED"} == 1)
        for: 2m
        labels:
          severity: error
          code: CHAIN_AT_RISK
        annotations:
          summary: 'Only {{ $value }} validators are voting. The chain has stopped, or one more failure will stop it.'
          runbook: docs/runbook.md#chain_at_risk
      - alert: WmallChainStopped
        expr: >
          (max by (cluster) (wmall_chain_block_wanted) > 0 or max by (cluster) (wmall_chain_stalled_seconds) > 0)
          and max by (cluster) (delta(wmall_chain_height[5m])) == 0
        for: 1m
        labels:
          severity: error
          code: CHAIN_STOPPED
        annotations:
          summary: Transactions are pending, but the chain has produced no block for five minutes.
          runbook: docs/runbook.md#chain_stopped
      - alert: WmallViewChanges
        expr: max by (cluster) (changes(wmall_chain_view[15m])) > 5
        labels:
          severity: warning
        annotations:
          summary: The validators changed the primary more than five times in 15 minutes.
          runbook: docs/runbook.md#wmallviewchanges
      - alert: WmallChainNotArchived
        expr: >
          max by (cluster) (wmall_chain_final_height) - max by (cluster) (wmall_chain_persisted_height) > 0
          and max by (cluster) (delta(wmall_chain_persisted_height[10m])) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} final blocks are not archived, and archiving has made no progress for ten minutes.'
          runbook: docs/runbook.md#archive_fails
      - alert: WmallChainWaits
        expr: >
          max by (cluster) (wmall_chain_waiting_for_archive) == 1
          unless on (cluster) wmall_health_muted{code="CHAIN_WAITS"} == 1
        for: 1m
        labels:
          severity: error
          code: CHAIN_WAITS
        annotations:
          summary: The chain has paused until more blocks are archived in the store.
          runbook: docs/runbook.md#chain_waits
      - alert: WmallValidatorDiverged
        expr: >
          wmall_chain_diverged == 1
          unless on (cluster) wmall_health_muted{code="VALIDATOR_DIVERGED"} == 1
        for: 1m
        labels:
          severity: error
          code: VALIDATOR_DIVERGED
        annotations:
          summary: 'The state of {{ $labels.instance }} differs from the quorum, and it has stopped voting.'
          runbook: docs/runbook.md#validator_diverged
      - alert: WmallChainForked
        expr: >
          wmall_chain_forked == 1
          unless on (cluster) wmall_health_muted{code="CHAIN_FORKED"} == 1
        for: 1m
        labels:
          severity: error
          code: CHAIN_FORKED
        annotations:
          summary: '{{ $labels.instance }} has found two certified histories and has stopped.'
          runbook: docs/runbook.md#chain_forked
      - alert: WmallArchiveGap
        expr: >
          wmall_chain_archive_gap == 1
          unless on (cluster) wmall_health_muted{code="ARCHIVE_GAP"} == 1
        for: 1m
        labels:
          severity: error
          code: ARCHIVE_GAP
        annotations:
          summary: '{{ $labels.instance }} reports files missing from the archive.'
          runbook: docs/runbook.md#archive_gap
      - alert: WmallArchiveWeak
        expr: >
          wmall_chain_archive_weak == 1
          unless on (cluster) wmall_health_muted{code="ARCHIVE_WEAK"} == 1
        for: 5m
        labels:
          severity: warning
          code: ARCHIVE_WEAK
        annotations:
          summary: '{{ $labels.instance }} does not prune, because the archive is not durable enough.'
          runbook: docs/runbook.md#archive_weak
      - alert: WmallValidatorDiskFull
        expr: >
          wmall_chain_disk_free_bytes < 384 * 1024 * 1024
          unless on (cluster) wmall_health_muted{code="VALIDATOR_DISK_FULL"} == 1
        for: 1m
        labels:
          severity: error
        annotations:
          summary: '{{ $labels.instance }} is nearly out of disk space and rejects transactions.'
          runbook: docs/runbook.md#validator_disk_full
      - alert: WmallValidatorDiskLow
        expr: >
          wmall_chain_disk_free_bytes >= 384 * 1024 * 1024 < 2 * 1024 * 1024 * 1024
          unless on (cluster) wmall_health_muted{code="VALIDATOR_DISK_LOW"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has too little disk space for snapshots.'
          runbook: docs/runbook.md#validator_disk_low
      - alert: WmallChainTimeAhead
        expr: >
          wmall_chain_time_ahead_seconds > 10
          unless on (cluster) wmall_health_muted{code="CHAIN_TIME_AHEAD"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Chain time is {{ $value | humanizeDuration }} ahead of the clock of {{ $labels.instance }}.'
          runbook: docs/runbook.md#chain_time_ahead
      - alert: WmallValidatorRejoining
        expr: >
          (wmall_chain_rejoin_wait_seconds and wmall_chain_rejoining == 1)
          unless on (cluster) wmall_health_muted{code="VALIDATOR_REJOINING"} == 1
        for: 5m
        labels:
          severity: warning
          code: VALIDATOR_REJOINING
        annotations:
          summary: '{{ $labels.instance }} has lost its vote log and can ask to rejoin in {{ $value | humanizeDuration }}.'
          runbook: docs/runbook.md#validator_rejoining
      - alert: WmallFollowersOpen
        expr: >
          wmall_chain_followers_open == 1
          unless on (cluster) wmall_health_muted{code="FOLLOWERS_OPEN"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Any peer that has the genesis can read the chain from {{ $labels.instance }}.'
          runbook: docs/runbook.md#followers_open
