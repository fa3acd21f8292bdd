# For /etc/prometheus, with the three files that "clusterd operator prometheus --role viewer"
# makes on a control machine.
global:
  scrape_interval: 15s

rule_files:
  - clusterd.rules.yml

scrape_configs:
  - job_name: clusterd
    scheme: https
    tls_config: &tls
      ca_file: prometheus-ca.crt
      cert_file: prometheus.crt
      key_file: prometheus.key
    static_configs: &machines
      - targets: # all machines: the control machines tell of the cluster, each of itself
          - 10.0.0.1:7421
          - 10.0.0.2:7421
          - 10.0.0.3:7421

  # For series of each unit, and alerts that name it, remove the # from the next line.
  #- {job_name: clusterd-units, metrics_path: /metrics/units, scheme: https, tls_config: *tls, static_configs: *machines}
