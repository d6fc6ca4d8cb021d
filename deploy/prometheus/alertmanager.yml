# An example: errors go to the pager at once, warnings by the hour, and the watchdog to a service that complains
# when it falls silent. Put your receivers in.
route:
  receiver: morning
  group_by: [cluster]
  group_wait: 30s
  repeat_interval: 12h
  routes:
    - matchers: [severity="none"]
      receiver: dead-man
      repeat_interval: 5m
    - matchers: [severity="error"]
      receiver: pager
      repeat_interval: 1h

inhibit_rules:
  # A warning says nothing new where there is an error of its own kind. All others still arrive: an error may last
  # for weeks while disks are on order.
  - source_matchers: [severity="error", code=~"CHUNKS_.*"]
    target_matchers: [severity="warning", code=~"CHUNKS_.*"]
    equal: [cluster]
  - source_matchers: [severity="error", code=~"CAPACITY_.*"]
    target_matchers: [severity="warning", code=~"CAPACITY_.*"]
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
