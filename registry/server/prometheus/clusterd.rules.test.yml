# promtool test rules clusterd.rules.test.yml
rule_files:
  - clusterd.rules.yml

evaluation_interval: 15s

tests:
  - name: three control machines that say the same of one failed unit make one alert
    interval: 15s
    input_series:
      - {series: 'clusterd_units{state="failed",instance="m1"}', values: 0 1x20}
      - {series: 'clusterd_units{state="failed",instance="m2"}', values: 0 1x20}
      - {series: 'clusterd_units{state="failed",instance="m3"}', values: 0 1x20}
      - {series: 'clusterd_engine_leader{instance="m1"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 1m, alertname: UnitsFailed}
      - eval_time: 2m
        alertname: UnitsFailed
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "Units that have failed: 1", next: clusterctl list-units --failed}

  - name: another leader is no alert, and none is one
    interval: 15s
    input_series:
      - {series: 'clusterd_engine_leader{instance="m1"}', values: 1x10 0x30}
      - {series: 'clusterd_engine_leader{instance="m2"}', values: 0x11 1x10 0x20}
    alert_rule_test:
      - {eval_time: 5m, alertname: NobodyDecides}
      - eval_time: 8m
        alertname: NobodyDecides
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No control machine leads; units keep running, but nothing is placed or moved
              next: clusterctl list-machines

  - name: certificates are named before they expire; the test's clock begins at 0
    interval: 1m
    input_series:
      - {series: 'clusterd_certificate_expiry_timestamp_seconds{certificate="machine",instance="m1"}', values: 10368000x10} # 120 days
      - {series: 'clusterd_certificate_expiry_timestamp_seconds{certificate="machine",instance="m2"}', values: 864000x10}
      - {series: 'clusterd_certificate_expiry_timestamp_seconds{certificate="authority",instance="m1"}', values: 10368000x10}
      - {series: 'clusterd_certificate_expiry_timestamp_seconds{certificate="client",instance="m1"}', values: 864000x10}
      - {series: 'clusterd_operator_certificate_expiry_timestamp_seconds{operator="ada",instance="m1"}', values: 864000x10}
      - {series: 'clusterd_operator_certificate_expiry_timestamp_seconds{operator="later",instance="m1"}', values: 10368000x10}
      - {series: 'clusterd_operator_certificate_expiry_timestamp_seconds{operator="gone",instance="m1"}', values: 1x10}
    alert_rule_test:
      - eval_time: 6m
        alertname: MachineCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, certificate: machine, instance: m2}
            exp_annotations: {summary: "The machine certificate of m2 was not renewed, and expires in 10 days", next: clusterctl doctor}
      - eval_time: 6m
        alertname: AuthorityExpires
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "The cluster's certificate authority expires in 120 days, and all certificates with it", next: clusterctl help security}
      - eval_time: 6m
        alertname: PrometheusCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: The certificate with which Prometheus reads the cluster expires in 10 days, next: clusterd operator prometheus --role viewer}
      - eval_time: 6m
        alertname: OperatorCertificateExpires
        exp_alerts:
          - exp_labels: {severity: info, operator: ada}
            exp_annotations: {summary: The certificate of operator ada expires in 10 days, next: clusterctl operator list}

  - name: a renewal that keeps failing is named once, and a short failure is not
    interval: 1m
    input_series:
      - {series: 'clusterd_ingress_certificate_failing{host="shop.example.org",instance="m1"}', values: 1x40}
      - {series: 'clusterd_ingress_certificate_failing{host="shop.example.org",instance="m2"}', values: 1x40}
      - {series: 'clusterd_ingress_certificate_failing{host="blog.example.org",instance="m1"}', values: 0x25 1x15}
    alert_rule_test:
      - eval_time: 35m
        alertname: IngressCertificateFailing
        exp_alerts:
          - exp_labels: {severity: warning, host: shop.example.org}
            exp_annotations: {summary: "The certificate of shop.example.org is missing, or cannot be renewed", next: clusterctl routes}

  - name: a backup that keeps failing is named once, and one that a retry may mend is not
    interval: 1m
    input_series:
      - {series: 'clusterd_volume_backup_failing{volume="pgdata",instance="m1"}', values: 1x25}
      - {series: 'clusterd_volume_backup_failing{volume="pgdata",instance="m2"}', values: 1x25}
      - {series: 'clusterd_volume_backup_failing{volume="pages",instance="m1"}', values: 0x15 1x10}
    alert_rule_test:
      - eval_time: 20m
        alertname: VolumeBackupFailing
        exp_alerts:
          - exp_labels: {severity: warning, volume: pgdata}
            exp_annotations: {summary: "The backup of volume pgdata has failed, or is overdue", next: clusterctl volume problems}

  - name: a lapse between two scrapes alerts, and so does a pause that outlasts a request
    interval: 1m
    input_series:
      - {series: 'clusterd_volume_confirm_lapses_total{volume="pages",instance="m1"}', values: 0x4 1x5}
      - {series: 'clusterd_volume_confirm_paused{volume="orders",instance="m1"}', values: 0x2 1x7}
    alert_rule_test:
      - eval_time: 5m
        alertname: WritesConfirmedWithoutStandby
        exp_alerts:
          - exp_labels: {severity: critical, volume: pages}
            exp_annotations: {summary: Writes to volume pages were confirmed without a standby, next: clusterctl events}
      - eval_time: 5m
        alertname: WritesPaused
        exp_alerts:
          - exp_labels: {severity: critical, volume: orders}
            exp_annotations: {summary: The ingress refuses writes to volume orders, next: clusterctl volume problems}
