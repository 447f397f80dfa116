# An example. Each node needs "admin-host" set to an address that Prometheus can reach.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # One job for each cluster. The alert rules select the jobs whose name begins with "kvd".
  - job_name: kvd
    static_configs:
      # One target for each node, even if it has several cores. Metrics are plain HTTP, also with TLS.
      - targets: ["kvd1.example.com:27379", "kvd2.example.com:27379", "kvd3.example.com:27379"]
