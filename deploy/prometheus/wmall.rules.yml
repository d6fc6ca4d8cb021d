# Alerts for a cluster and its validators. The metrics of a cluster come from the metadata node that leads.
#
# Severities: `error` wakes somebody, `warning` waits for the morning, `none` is the alarm that always fires. A
# series has the label `cluster` from the scrape configuration, so that one Prometheus can watch several.
groups:
  - name: wmall-watching
    rules:
      - alert: WmallWatchdog
        expr: vector(1)
        labels:
          severity: none
        annotations:
          summary: This alert always fires. Its silence means that alerts do not arrive.
          runbook: docs/alerts.md#wmallwatchdog
      - alert: WmallProcessDown
        expr: up{job="wmall"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} does not answer Prometheus.'
          runbook: docs/alerts.md#wmallprocessdown
      - alert: WmallUnwatched
        expr: absent(up{job="wmall"})
        for: 2m
        labels:
          severity: error
        annotations:
          summary: Prometheus scrapes no process of the store.
          runbook: docs/alerts.md#wmallunwatched
      # When all processes of a role are gone, no series is left that could say so.
      - alert: WmallRoleGone
        expr: >
          count by (cluster, role) (last_over_time(wmall_build_info[1d]))
          unless on (cluster, role) count by (cluster, role) (wmall_build_info)
        for: 1m
        labels:
          severity: error
        annotations:
          summary: 'No {{ $labels.role }} of the cluster answers any more.'
          runbook: docs/alerts.md#wmallrolegone
      - alert: WmallProcessFlapping
        expr: changes(process_start_time_seconds{job="wmall"}[1h]) > 3
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} was started {{ $value }} times in an hour.'
          runbook: docs/alerts.md#wmallprocessflapping
      - alert: WmallVersionSkew
        expr: count by (cluster) (count by (cluster, version) (wmall_build_info)) > 1
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: Processes of {{ $value }} versions have run side by side for a day.
          runbook: docs/alerts.md#wmallversionskew
      - alert: WmallCertificateEnds
        expr: wmall_certificate_seconds < 86400
        for: 10m
        labels:
          severity: error
        annotations:
          summary: The certificate of {{ $labels.instance }} ends in {{ humanizeDuration $value }}, and was not renewed.
          runbook: docs/alerts.md#wmallcertificateends

  - name: wmall-store
    rules:
      - alert: WmallNoLeader
        expr: sum by (cluster) (wmall_raft_leader) == 0
        for: 1m
        labels:
          severity: error
        annotations:
          summary: No metadata node leads. Nothing is written, and repairs rest.
          runbook: docs/alerts.md#wmallnoleader
      - alert: WmallLeaderChanges
        expr: max by (cluster) (increase(wmall_raft_term[15m])) > 5
        labels:
          severity: warning
        annotations:
          summary: The metadata nodes have held more than five elections in a quarter of an hour.
          runbook: docs/alerts.md#wmallleaderchanges
      # All findings of `wmall health`, by their codes. Another leader tells of the same ones, so its name is left out.
      # The excluded codes have alerts by the validators' own series below, which need no metadata node.
      - alert: WmallPromiseBroken
        expr: >
          max by (cluster, code) (wmall_health{severity="error",code!~"CHAIN_AT_RISK|CHAIN_STOPPED|CHAIN_WAITS|VALIDATOR_DIVERGED|CHAIN_FORKED|ARCHIVE_GAP|VALIDATOR_DISK_FULL"}) == 1
          unless on (cluster, code) wmall_health_muted == 1
        for: 1m
        labels:
          severity: error
        annotations:
          summary: '`wmall health` says {{ $labels.code }}.'
          runbook: 'docs/runbook.md#{{ $labels.code | toLower }}'
      - alert: WmallPromiseAtRisk
        expr: >
          max by (cluster, code) (wmall_health{severity="warning",code!~"ARCHIVE_WEAK|VALIDATOR_DISK_LOW|CHAIN_TIME_AHEAD|VALIDATOR_REJOINING|FOLLOWERS_OPEN"}) == 1
          unless on (cluster, code) wmall_health_muted == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '`wmall health` says {{ $labels.code }}.'
          runbook: 'docs/runbook.md#{{ $labels.code | toLower }}'
      - alert: WmallRepairDoesNotConverge
        expr: >
          max by (cluster) (wmall_tickets) > 0
          and max by (cluster) (wmall_tickets) >= max by (cluster) (wmall_tickets offset 1h)
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} pieces are missing, and for two hours they have not become fewer.'
          runbook: docs/alerts.md#wmallrepairdoesnotconverge
      - alert: WmallNoBackup
        expr: min by (cluster) (wmall_backup_age_seconds) == Inf
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: No metadata node writes backups of what is stored where.
          runbook: docs/alerts.md#wmallnobackup
      - alert: WmallRot
        expr: increase(wmall_scrub_bad_pieces_total[1d]) > 0
        labels:
          severity: warning
        annotations:
          summary: A scrub has found rotten pieces on {{ $labels.instance }}. They are made anew.
          runbook: docs/alerts.md#wmallrot

      # Of data nodes, metadata nodes and validators alike: all of them wait for their logs.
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
          summary: '{{ $labels.disk }} of {{ $labels.instance }} takes {{ humanizeDuration $value }} to sync, five times as long as others.'
          runbook: docs/alerts.md#wmalldisklags

  - name: wmall-chain
    rules:
      - record: wmall:chain_voters
        expr: max by (cluster) (wmall_chain_validators_connected) - sum by (cluster) (wmall_chain_abstains)
      # A mute for the loss of one validator must not hide that of the quorum.
      - alert: WmallChainAtRisk
        expr: >
          (wmall:chain_voters == max by (cluster) (wmall_chain_quorum)
          unless on (cluster) wmall_health_muted{code="CHAIN_AT_RISK"} == 1)
          or (wmall:chain_voters < max by (cluster) (wmall_chain_quorum)
          unless on (cluster) wmall_health_muted{code="CHAIN_STOPPED"} == 1)
        for: 2m
        labels:
          severity: error
        annotations:
          summary: '{{ $value }} validators vote, and consensus has none to spare.'
          runbook: docs/alerts.md#wmallchainatrisk
      - alert: WmallChainStopped
        expr: >
          (max by (cluster) (wmall_chain_block_wanted) > 0 or max by (cluster) (wmall_chain_stalled_seconds) > 0)
          and max by (cluster) (delta(wmall_chain_height[5m])) == 0
        for: 1m
        labels:
          severity: error
        annotations:
          summary: Transactions wait, and the chain has had no block for five minutes.
          runbook: docs/alerts.md#wmallchainstopped
      - alert: WmallViewChanges
        expr: max by (cluster) (changes(wmall_chain_view[15m])) > 5
        labels:
          severity: warning
        annotations:
          summary: The validators have changed the primary more than five times in a quarter of an hour.
          runbook: docs/alerts.md#wmallviewchanges
      - alert: WmallChainNotArchived
        expr: >
          max by (cluster) (wmall_chain_final_height) - max by (cluster) (wmall_chain_persisted_height) > 0
          and max by (cluster) (delta(wmall_chain_persisted_height[10m])) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} final blocks wait for the archive, which has taken none for ten minutes.'
          runbook: docs/alerts.md#wmallchainnotarchived
      - alert: WmallChainWaits
        expr: >
          max by (cluster) (wmall_chain_waiting_for_archive) == 1
          unless on (cluster) wmall_health_muted{code="CHAIN_WAITS"} == 1
        for: 1m
        labels:
          severity: error
        annotations:
          summary: The chain has stopped until the store takes its blocks again.
          runbook: docs/alerts.md#wmallchainwaits
      - alert: WmallValidatorDiverged
        expr: >
          wmall_chain_diverged == 1
          unless on (cluster) wmall_health_muted{code="VALIDATOR_DIVERGED"} == 1
        for: 1m
        labels:
          severity: error
        annotations:
          summary: '{{ $labels.instance }} has another state than a quorum, and votes no more.'
          runbook: docs/alerts.md#wmallvalidatordiverged
      - alert: WmallChainForked
        expr: >
          wmall_chain_forked == 1
          unless on (cluster) wmall_health_muted{code="CHAIN_FORKED"} == 1
        for: 1m
        labels:
          severity: error
        annotations:
          summary: '{{ $labels.instance }} has found two certified histories and has stopped.'
          runbook: docs/alerts.md#wmallchainforked
      - alert: WmallArchiveGap
        expr: >
          wmall_chain_archive_gap == 1
          unless on (cluster) wmall_health_muted{code="ARCHIVE_GAP"} == 1
        for: 1m
        labels:
          severity: error
        annotations:
          summary: '{{ $labels.instance }} reports files missing from the archive.'
          runbook: docs/alerts.md#wmallarchivegap
      - alert: WmallArchiveWeak
        expr: >
          wmall_chain_archive_weak == 1
          unless on (cluster) wmall_health_muted{code="ARCHIVE_WEAK"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} does not prune, because the archive is not durable enough.'
          runbook: docs/alerts.md#wmallarchiveweak
      - alert: WmallValidatorDiskFull
        expr: >
          wmall_chain_disk_free_bytes < 384 * 1024 * 1024
          unless on (cluster) wmall_health_muted{code="VALIDATOR_DISK_FULL"} == 1
        for: 1m
        labels:
          severity: error
        annotations:
          summary: 'The disk of {{ $labels.instance }} is nearly full, and it rejects transactions.'
          runbook: docs/alerts.md#wmallvalidatordiskfull
      - alert: WmallValidatorDiskLow
        expr: >
          wmall_chain_disk_free_bytes >= 384 * 1024 * 1024 < 2 * 1024 * 1024 * 1024
          unless on (cluster) wmall_health_muted{code="VALIDATOR_DISK_LOW"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has too little disk space for snapshots.'
          runbook: docs/alerts.md#wmallvalidatordisklow
      - alert: WmallChainTimeAhead
        expr: >
          wmall_chain_time_ahead_seconds > 10
          unless on (cluster) wmall_health_muted{code="CHAIN_TIME_AHEAD"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Chain time is {{ $value | humanizeDuration }} ahead of the clock of {{ $labels.instance }}.'
          runbook: docs/alerts.md#wmallchaintimeahead
      - alert: WmallValidatorRejoining
        expr: >
          (wmall_chain_rejoin_wait_seconds and wmall_chain_rejoining == 1)
          unless on (cluster) wmall_health_muted{code="VALIDATOR_REJOINING"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has lost its votes; its turn to rejoin comes in {{ $value | humanizeDuration }}.'
          runbook: docs/alerts.md#wmallvalidatorrejoining
      - alert: WmallFollowersOpen
        expr: >
          wmall_chain_followers_open == 1
          unless on (cluster) wmall_health_muted{code="FOLLOWERS_OPEN"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Any peer that has the genesis can read the chain from {{ $labels.instance }}.'
          runbook: docs/alerts.md#wmallfollowersopen
