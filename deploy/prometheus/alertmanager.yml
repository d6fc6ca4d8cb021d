# Example routing: errors page and repeat hourly, warnings go to a low-priority receiver and repeat every 12 hours,
# and the watchdog goes to a dead man's switch. Fill in your own receivers.
route:
  receiver: morning
  group_by: [cluster]
  group_wait: 30s
  repeat_interval: 12h
  routes:
    - matchers: [severity="none"]
      receiver: dead-man
      repeat_interval: 5m
    - matchers: [severity="info"]
      receiver: nobody
    - matchers: [severity="error"]
      receiver: pager
      repeat_interval: 1h

inhibit_rules:
  # A cause suppresses its consequences, as `wmall health` arranges them. Unrelated findings still arrive.
  - source_matchers: [alertname="WmallExplained"]
    target_matchers: [severity=~"error|warning"]
    equal: [cluster, code]
  # A cause that pages for its consequences needs no second alert.
  - source_matchers: [alertname="WmallPromiseBroken"]
    target_matchers: [alertname!~"WmallPromiseBroken|WmallOutage|WmallExplained"]
    equal: [cluster, code]
  - source_matchers: [alertname="WmallOutage"]
    target_matchers: [alertname="WmallPromiseBroken"]
    equal: [cluster, code]
  - source_matchers: [alertname="WmallExplained", code="CHAIN_STOPPED"]
    target_matchers: [alertname="WmallChainAtRisk"]
    equal: [cluster]
  - source_matchers: [alertname="WmallNoLeader"]
    target_matchers: [alertname=~"WmallProcessDown|WmallLeaderChanges"]
    equal: [cluster]
  - source_matchers: [alertname="WmallChainWaits"]
    target_matchers: [alertname=~"WmallChainStopped|WmallChainNotArchived"]
    equal: [cluster]

receivers:
  - name: morning
  - name: dead-man
  - name: pager
  - name: nobody
