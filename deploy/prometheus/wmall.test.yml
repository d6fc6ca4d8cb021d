# Checks that each alert is inactive, fires and then clears: `promtool test rules *.test.yml`.
rule_files:
  - wmall.rules.yml
evaluation_interval: 1m
tests:
  - name: WmallWatchdog
    interval: 1m
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallWatchdog",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: WmallProcessDown
    interval: 1m
    input_series:
      - series: 'up{job="wmall",instance="data-1:7401",cluster="c"}'
        values: 1x9 0x9 1x20
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallProcessDown",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallProcessDown",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallProcessDown",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallUnwatched
    interval: 1m
    input_series:
      - series: 'up{job="wmall",instance="data-1:7401",cluster="c"}'
        values: 1x9 _x9 1x20
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallUnwatched",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallUnwatched",alertstate="firing"}) or vector(0)
        eval_time: 18m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallUnwatched",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallProcessFlapping
    interval: 1m
    input_series:
      - series: 'process_start_time_seconds{job="wmall",instance="data-1:7401",cluster="c"}'
        values: 1x9 2 3 4 5 6x200
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallProcessFlapping",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallProcessFlapping",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallProcessFlapping",alertstate="firing"}) or vector(0)
        eval_time: 100m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallCertificateEnds
    interval: 1m
    input_series:
      - series: 'wmall_certificate_seconds{instance="a",cluster="c"}'
        values: 90000x9 80000x29 900000x20
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallCertificateEnds",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallCertificateEnds",alertstate="firing"}) or vector(0)
        eval_time: 30m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallCertificateEnds",alertstate="firing"}) or vector(0)
        eval_time: 45m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallCaEnds
    interval: 1m
    input_series:
      - series: 'wmall_ca_seconds{instance="a",cluster="c"}'
        values: 2600000x9 2500000x29 315000000x20
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallCaEnds",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallCaEnds",alertstate="firing"}) or vector(0)
        eval_time: 30m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallCaEnds",alertstate="firing"}) or vector(0)
        eval_time: 45m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallNoLeader
    interval: 1m
    input_series:
      - series: 'wmall_raft_leader{instance="a",cluster="c"}'
        values: 1x9 0x9 0x20
      - series: 'wmall_raft_leader{instance="b",cluster="c"}'
        values: 0x9 0x9 1x20
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallNoLeader",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallNoLeader",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallNoLeader",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallLeaderChanges
    interval: 1m
    input_series:
      - series: 'wmall_raft_term{instance="a",cluster="c"}'
        values: 3x9 4+1x9 13x60
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallLeaderChanges",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallLeaderChanges",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallLeaderChanges",alertstate="firing"}) or vector(0)
        eval_time: 45m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallPromiseBroken
    interval: 1m
    input_series:
      - series: 'wmall_health{instance="a",cluster="c",code="CHUNKS_IN_DANGER",severity="error"}'
        values: 0x9 1x30
      - series: 'wmall_health_muted{instance="a",cluster="c",code="CHUNKS_IN_DANGER"}'
        values: 0x19 1x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallPromiseBroken",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallPromiseBroken",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallPromiseBroken",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallPromiseAtRisk
    interval: 1m
    input_series:
      - series: 'wmall_health{instance="a",cluster="c",code="NODES_DOWN",severity="warning"}'
        values: 0x9 1x20 0x20
      - series: 'wmall_health_muted{instance="a",cluster="c",code="NODES_DOWN"}'
        values: 0x60
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallPromiseAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallPromiseAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallPromiseAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 40m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallRepairDoesNotConverge
    interval: 1m
    input_series:
      - series: 'wmall_tickets{instance="a",cluster="c"}'
        values: 0x9 7x240 6-1x5 0x50
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallRepairDoesNotConverge",alertstate="firing"}) or vector(0)
        eval_time: 60m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallRepairDoesNotConverge",alertstate="firing"}) or vector(0)
        eval_time: 240m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallRepairDoesNotConverge",alertstate="firing"}) or vector(0)
        eval_time: 270m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallChainAtRisk
    interval: 1m
    input_series:
      - series: 'wmall_chain_quorum{instance="a",cluster="c"}'
        values: 14x60
      - series: 'wmall_chain_abstains{instance="a",cluster="c"}'
        values: 1x60
      - series: 'wmall_chain_validators_connected{instance="a",cluster="c"}'
        values: 16x9 15x9 16x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallChainAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallChainAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallChainAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: A mute for one validator hides no loss of the quorum
    interval: 1m
    input_series:
      - series: 'wmall_chain_quorum{instance="a",cluster="c"}'
        values: 3x30
      - series: 'wmall_chain_abstains{instance="a",cluster="c"}'
        values: 0x30
      - series: 'wmall_chain_validators_connected{instance="a",cluster="c"}'
        values: 3x9 2x20
      - series: 'wmall_health_muted{instance="m",cluster="c",code="CHAIN_AT_RISK"}'
        values: 1x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallChainAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 8m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallChainAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: WmallChainStopped
    interval: 1m
    input_series:
      - series: 'wmall_chain_block_wanted{instance="a",cluster="c"}'
        values: 1x60
      - series: 'wmall_chain_height{instance="a",cluster="c"}'
        values: 0+9x9 90x19 100+9x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallChainStopped",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallChainStopped",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallChainStopped",alertstate="firing"}) or vector(0)
        eval_time: 40m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallViewChanges
    interval: 1m
    input_series:
      - series: 'wmall_chain_view{instance="a",cluster="c"}'
        values: 0x9 1+1x9 10x60
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallViewChanges",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallViewChanges",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallViewChanges",alertstate="firing"}) or vector(0)
        eval_time: 45m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallChainNotArchived
    interval: 1m
    input_series:
      - series: 'wmall_chain_final_height{instance="a",cluster="c"}'
        values: 10+10x60
      - series: 'wmall_chain_persisted_height{instance="a",cluster="c"}'
        values: 0+10x9 90x29 400+10x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallChainNotArchived",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallChainNotArchived",alertstate="firing"}) or vector(0)
        eval_time: 35m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallChainNotArchived",alertstate="firing"}) or vector(0)
        eval_time: 60m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallChainWaits
    interval: 1m
    input_series:
      - series: 'wmall_chain_waiting_for_archive{instance="a",cluster="c"}'
        values: 0x9 1x9 0x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallChainWaits",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallChainWaits",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallChainWaits",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallDiskLags
    interval: 1m
    input_series:
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="a",operation="sync",le="0.01"}'
        values: 0+60x120
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="a",operation="sync",le="1"}'
        values: 0+60x120
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="a",operation="sync",le="+Inf"}'
        values: 0+60x120
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="b",operation="sync",le="0.01"}'
        values: 0+60x120
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="b",operation="sync",le="1"}'
        values: 0+60x120
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="b",operation="sync",le="+Inf"}'
        values: 0+60x120
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="c",operation="sync",le="0.01"}'
        values: 0+60x19 1200x39 1200+60x60
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="c",operation="sync",le="1"}'
        values: 0+60x120
      - series: 'wmall_disk_seconds_bucket{cluster="c",instance="data-1",disk="c",operation="sync",le="+Inf"}'
        values: 0+60x120
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallDiskLags",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallDiskLags",alertstate="firing"}) or vector(0)
        eval_time: 45m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallDiskLags",alertstate="firing"}) or vector(0)
        eval_time: 100m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallRoleGone
    interval: 1m
    input_series:
      - series: 'wmall_build_info{cluster="c",role="validator",instance="a"}'
        values: 1x9 stale _x9 1x20
      - series: 'wmall_build_info{cluster="c",role="validator",instance="b"}'
        values: 1x5 stale _x40
      - series: 'wmall_build_info{cluster="c",role="data-node",instance="d"}'
        values: 1x60
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallRoleGone",alertstate="firing"}) or vector(0)
        eval_time: 8m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallRoleGone",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallRoleGone",alertstate="firing"}) or vector(0)
        eval_time: 30m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallValidatorDiverged
    interval: 1m
    input_series:
      - series: 'wmall_chain_diverged{cluster="c",instance="a"}'
        values: 0x9 1x9 0x30
      - series: 'wmall_chain_diverged{cluster="c",instance="b"}'
        values: 0x60
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallValidatorDiverged",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallValidatorDiverged",alertstate="firing"}) or vector(0)
        eval_time: 15m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallValidatorDiverged",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallChainForked
    interval: 1m
    input_series:
      - series: 'wmall_chain_forked{cluster="c",instance="a"}'
        values: 0x9 1x9 0x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallChainForked",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallChainForked",alertstate="firing"}) or vector(0)
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallChainForked",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallArchiveGap
    interval: 1m
    input_series:
      - series: 'wmall_chain_archive_gap{cluster="c",instance="a"}'
        values: 0x9 1x9 0x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallArchiveGap",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallArchiveGap",alertstate="firing"}) or vector(0)
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallArchiveGap",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallArchiveWeak
    interval: 1m
    input_series:
      - series: 'wmall_chain_archive_weak{cluster="c",instance="a"}'
        values: 0x9 1x9 0x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallArchiveWeak",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallArchiveWeak",alertstate="firing"}) or vector(0)
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallArchiveWeak",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallValidatorDiskFull
    interval: 1m
    input_series:
      - series: 'wmall_chain_disk_free_bytes{cluster="c",instance="a"}'
        values: 9000000000x9 1000x9 9000000000x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallValidatorDiskFull",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallValidatorDiskFull",alertstate="firing"}) or vector(0)
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallValidatorDiskFull",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallValidatorDiskLow
    interval: 1m
    input_series:
      - series: 'wmall_chain_disk_free_bytes{cluster="c",instance="a"}'
        values: 9000000000x9 1000000000x9 9000000000x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallValidatorDiskLow",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallValidatorDiskLow",alertstate="firing"}) or vector(0)
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallValidatorDiskLow",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallChainTimeAhead
    interval: 1m
    input_series:
      - series: 'wmall_chain_time_ahead_seconds{cluster="c",instance="a"}'
        values: 0x9 3000x9 0x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallChainTimeAhead",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallChainTimeAhead",alertstate="firing"}) or vector(0)
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallChainTimeAhead",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallValidatorRejoining
    interval: 1m
    input_series:
      - series: 'wmall_chain_rejoin_wait_seconds{cluster="c",instance="a"}'
        values: 0x9 1x9 0x30
      - series: 'wmall_chain_rejoining{cluster="c",instance="a"}'
        values: 0x9 1x9 0x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallValidatorRejoining",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallValidatorRejoining",alertstate="firing"}) or vector(0)
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallValidatorRejoining",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallFollowersOpen
    interval: 1m
    input_series:
      - series: 'wmall_chain_followers_open{cluster="c",instance="a"}'
        values: 0x9 1x9 0x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallFollowersOpen",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallFollowersOpen",alertstate="firing"}) or vector(0)
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallFollowersOpen",alertstate="firing"}) or vector(0)
        eval_time: 25m
        exp_samples: [{ labels: '{}', value: 0 }]
  # A leader change must not reset an alert's `for` timer.
  - name: a finding outlives its leader
    interval: 1m
    input_series:
      - series: 'wmall_health{cluster="c",code="BACKUP_STALE",severity="warning",instance="a"}'
        values: 1x7 stale
      - series: 'wmall_health{cluster="c",code="BACKUP_STALE",severity="warning",instance="b"}'
        values: _x7 1x30
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallPromiseAtRisk",alertstate="firing"}) or vector(0)
        eval_time: 12m
        exp_samples: [{ labels: '{}', value: 1 }]

  - name: an election resolves no alert
    interval: 1m
    input_series:
      - series: 'wmall_health{cluster="c",code="CHUNKS_IN_DANGER",severity="error",instance="a"}'
        values: 1x14 stale
      - series: 'wmall_health{cluster="c",code="CHUNKS_IN_DANGER",severity="error",instance="b"}'
        values: _x16 1x60
      - series: 'wmall_health{cluster="c",code="NODE_FLAPPING",severity="warning",instance="a"}'
        values: 1x14 stale
      - series: 'wmall_health{cluster="c",code="NODE_FLAPPING",severity="warning",instance="b"}'
        values: _x16 0x70
      - series: 'wmall_raft_term{cluster="c",instance="b"}'
        values: 1x14 2x70
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname=~"WmallPromise.*",alertstate="firing"}[19m30s]))
        eval_time: 30m
        exp_samples: [{ labels: '{}', value: 40 }]
      - expr: count(ALERTS{code="NODE_FLAPPING"}) or vector(0)
        eval_time: 80m
        exp_samples: [{ labels: '{}', value: 0 }]

  - name: a cause pages for its consequences, and explains them only once it has paged
    interval: 1m
    input_series:
      - series: wmall_health{cluster="c",code="NODES_DOWN",severity="warning"}
        values: 1x5
      - series: wmall_health_cause{cluster="c",code="WRITES_REFUSED",severity="error",cause="NODES_DOWN"}
        values: 1x5
      - series: wmall_health_remedy{cluster="c",code="NODES_DOWN",subjects="data-1",remedy="Start data-1"}
        values: 1x5
    alert_rule_test:
      - eval_time: 0m
        alertname: WmallExplained
      - eval_time: 1m
        alertname: WmallPromiseBroken
        exp_alerts:
          - exp_labels: {cluster: c, code: NODES_DOWN, severity: error}
            exp_annotations:
              summary: '`wmall health` reports the error NODES_DOWN.'
              description: 'Affected: data-1. Start data-1'
              runbook: docs/runbook.md#nodes_down
      - eval_time: 1m
        alertname: WmallExplained
        exp_alerts:
          - exp_labels: {cluster: c, code: WRITES_REFUSED, cause: NODES_DOWN, severity: info}
            exp_annotations:
              summary: WRITES_REFUSED is a consequence of NODES_DOWN.
              runbook: docs/runbook.md#nodes_down
      - eval_time: 1m
        alertname: WmallOutage
        exp_alerts:
          - exp_labels: {cluster: c, code: NODES_DOWN, severity: error}
            exp_annotations:
              summary: Reads, writes or blocks have stopped because of NODES_DOWN.
              description: 'Affected: data-1. Start data-1'
              runbook: docs/runbook.md#nodes_down
