# /etc/prometheus/prometheus.yml: scrape every node, including the witness. Any member can become the
# leader, and only the leader exports the metrics of the whole cluster.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: had
    static_configs:
      - targets: ["10.0.0.11:7402", "10.0.0.12:7402", "10.0.0.13:7402"]
        labels:
          cluster: idm # The alerts and the dashboard use this label to distinguish clusters.
