# Checks the alerts that take a day to fire or clear. Evaluating every rule each minute would be slow.
rule_files:
  - wmall.rules.yml
evaluation_interval: 5m
tests:
  - name: WmallVersionSkew
    interval: 1m
    input_series:
      - series: 'wmall_build_info{instance="a",cluster="c",version="0.1.0"}'
        values: 1x3000
      - series: 'wmall_build_info{instance="b",cluster="c",version="0.1.0"}'
        values: 1x9 _x1600 1x1000
      - series: 'wmall_build_info{instance="b",cluster="c",version="0.2.0"}'
        values: _x10 1x1600
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallVersionSkew",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallVersionSkew",alertstate="firing"}) or vector(0)
        eval_time: 1600m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallVersionSkew",alertstate="firing"}) or vector(0)
        eval_time: 1700m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallRot
    interval: 1m
    input_series:
      - series: 'wmall_scrub_bad_pieces_total{instance="a",cluster="c"}'
        values: 0x9 1x1500
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallRot",alertstate="firing"}) or vector(0)
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallRot",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallRot",alertstate="firing"}) or vector(0)
        eval_time: 1460m
        exp_samples: [{ labels: '{}', value: 0 }]
  - name: WmallRot after a read or a peer has found the piece
    interval: 1m
    input_series:
      - series: 'wmall_replaced_corrupt_pieces_total{instance="a",cluster="c"}'
        values: 0x9 1x20
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallRot",alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  # The series notation has no infinity, so this series overflows to it.
  - name: WmallNoBackup
    interval: 5m
    input_series:
      - series: 'wmall_backup_age_seconds{cluster="c",instance="a"}'
        values: 1e308+1e308x400 60x100
    promql_expr_test:
      - expr: count(ALERTS{alertname="WmallNoBackup",alertstate="firing"}) or vector(0)
        eval_time: 10h
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count(ALERTS{alertname="WmallNoBackup",alertstate="firing"}) or vector(0)
        eval_time: 30h
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: count(ALERTS{alertname="WmallNoBackup",alertstate="firing"}) or vector(0)
        eval_time: 40h
        exp_samples: [{ labels: '{}', value: 0 }]
