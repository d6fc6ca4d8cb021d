# Example: scrapes the `[ops] listen` endpoint of every process in one cluster.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - wmall.rules.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ['127.0.0.1:9093']

scrape_configs:
  - job_name: wmall
    static_configs:
      - labels:
          cluster: points
        targets:
          - meta-1.storage.example:7401
          - meta-2.storage.example:7401
          - meta-3.storage.example:7401
          - data-1.storage.example:7401
          - validator-1.chain.example:7401
