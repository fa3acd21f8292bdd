# What each control machine says of the whole cluster is the same: take the highest, so that
# nothing is counted twice. What the leader counts adds up, whoever led when.
groups:
  - name: clusterd
    rules:
      - alert: UnitsFailed
        expr: max(clusterd_units{state="failed"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Units that have failed: {{ $value }}"
          next: clusterctl list-units --failed

      # It needs the job clusterd-units of prometheus.yml.
      - alert: UnitFailed
        expr: max by (unit, machine) (clusterd_unit_state{state="failed"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.unit }} has failed on {{ $labels.machine }}"
          next: clusterctl status {{ $labels.unit }}

      - alert: UnitsUnhealthy
        expr: max(clusterd_units_unhealthy) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Units that are unhealthy by their own checks: {{ $value }}"
          next: clusterctl list-units --state=unhealthy

      - alert: UnitsRestartOften
        expr: sum(increase(clusterd_unit_restarts_total[10m])) > 10
        labels: {severity: warning}
        annotations:
          summary: Programs exit and are restarted, {{ $value | humanize }} times in 10 minutes
          next: clusterctl events --since -10min

      - alert: UnitsPending
        expr: max by (rule) (clusterd_units_pending) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Units that are not where they should be, because of {{ $labels.rule }}: {{ $value }}"
          next: clusterctl status

      - alert: VersionTakenBack
        expr: sum(increase(clusterd_events_total{event="taken-back"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A new version failed, and was rolled back
          next: clusterctl events --since -10min

      - alert: MachinesMissing
        expr: max by (state) (clusterd_machines{state=~"dead|silent|suspect"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Machines that are {{ $labels.state }}: {{ $value }}"
          next: clusterctl list-machines

      - alert: NobodyDecides
        expr: (sum(clusterd_engine_leader) or vector(0)) < 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No control machine leads; units keep running, but nothing is placed or moved
          next: clusterctl list-machines

      - alert: DecisionsWait
        expr: sum(clusterd_engine_queue) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Units that wait for a decision: {{ $value }}"
          next: clusterctl journal clusterd --since -5min

      - alert: ClusterdDown
        expr: up{job="clusterd"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: clusterd on {{ $labels.instance }} doesn't answer; its units keep running
          next: clusterctl list-machines

      - alert: RegistryFillsUp
        expr: max(etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes) > 0.6
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster store's etcd has {{ $value | humanizePercentage }} of its quota in use
          next: raise EtcdQuotaMiB= and restart clusterd on the control machines

      # clusterd renews these when 121 days are left.
      - alert: MachineCertificateExpires
        expr: (clusterd_certificate_expiry_timestamp_seconds{certificate=~"machine|etcd-peer"} - time()) / 86400 < 90
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.certificate }} certificate of {{ $labels.instance }} was not renewed, and expires in {{ $value | printf "%.0f" }} days
          next: clusterctl doctor

      - alert: AuthorityExpires
        expr: (min(clusterd_certificate_expiry_timestamp_seconds{certificate="authority"}) - time()) / 86400 < 365
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster's certificate authority expires in {{ $value | printf "%.0f" }} days, and all certificates with it
          next: clusterctl help security

      # The certificate that Prometheus really uses: a newer one may not have been installed.
      - alert: PrometheusCertificateExpires
        expr: (min(clusterd_certificate_expiry_timestamp_seconds{certificate="client"}) - time()) / 86400 < 21
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The certificate with which Prometheus reads the cluster expires in {{ $value | printf "%.0f" }} days
          next: clusterd operator prometheus --role viewer

      # It ends with the certificate: some are meant to run out.
      - alert: OperatorCertificateExpires
        expr: (max by (operator) (clusterd_operator_certificate_expiry_timestamp_seconds) - time()) / 86400 > 0 < 14
        for: 5m
        labels: {severity: info}
        annotations:
          summary: The certificate of operator {{ $labels.operator }} expires in {{ $value | printf "%.0f" }} days
          next: clusterctl operator list

      - alert: IngressCertificateFailing
        expr: max by (host) (clusterd_ingress_certificate_failing) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.host }} is missing, or cannot be renewed
          next: clusterctl routes

      - alert: VolumeBackupFailing
        expr: max by (volume) (clusterd_volume_backup_failing) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The backup of volume {{ $labels.volume }} has failed, or is overdue
          next: clusterctl volume problems

      - alert: WritesConfirmedWithoutStandby
        expr: max by (volume) (clusterd_volume_confirm_alone) == 1 or max by (volume) (increase(clusterd_volume_confirm_lapses_total[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Writes to volume {{ $labels.volume }} were confirmed without a standby
          next: clusterctl events

      - alert: WritesPaused
        expr: max by (volume) (clusterd_volume_confirm_paused) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The ingress refuses writes to volume {{ $labels.volume }}
          next: clusterctl volume problems
