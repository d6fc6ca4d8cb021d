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
    - matchers: [severity="error"]
      receiver: pager
      repeat_interval: 1h

inhibit_rules:
  # An error suppresses only warnings of the same kind. Other warnings must still arrive, because an error can last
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
