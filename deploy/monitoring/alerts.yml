# Alert rules for Prometheus. Scrape /metrics on every manager, in a job named "conclave".
# Every manager reports the leader's view of a cluster, so the rules take one value for each cluster.
# A pause or a drain is announced maintenance, and pages only with a critical problem.
groups:
  - name: conclave
    rules:
      - alert: ConclaveClusterNotProtected
        expr: >-
          max by (cluster) (conclave_failover_ready{fault="process"}) == 0
          unless on (cluster) (conclave_cluster_paused == 1 or conclave_cluster_drained_servers > 0)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No failover would follow if the primary of {{ $labels.cluster }} died. Run: conclave status {{ $labels.cluster }}"
      - alert: ConclaveClusterAtRisk
        expr: max by (cluster) (conclave_cluster_protection{level="at_risk"}) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A failover of {{ $labels.cluster }} could lose writes. Run: conclave status {{ $labels.cluster }}"
      - alert: ConclaveLongMaintenance
        expr: max by (cluster) (conclave_cluster_paused == 1 or conclave_cluster_drained_servers > 0)
        for: 8h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }} has been in maintenance for 8 hours. Run: conclave status {{ $labels.cluster }}"
      - alert: ConclaveHostLossNotSurvived
        expr: >-
          (max by (cluster) (conclave_failover_ready{fault="host"}) == 0 and max by (cluster) (conclave_failover_ready{fault="process"}) == 1)
          unless on (cluster) (conclave_cluster_paused == 1 or conclave_cluster_drained_servers > 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "No failover would follow if the primary of {{ $labels.cluster }} lost its host. Run: conclave status {{ $labels.cluster }}"
      - alert: ConclaveCriticalProblem
        expr: max by (cluster, code) (conclave_problem{severity="critical"})
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }} has {{ $labels.code }}. Run: conclave status {{ $labels.cluster }}"
      - alert: ConclaveProblem
        expr: max by (cluster, code) (conclave_problem{severity="warning"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }} has {{ $labels.code }}. Run: conclave status {{ $labels.cluster }}"
      - alert: ConclaveFailedOver
        expr: max by (cluster, outcome) (increase(conclave_attempts_total{kind="failover"}[10m])) > 0
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "A failover of {{ $labels.cluster }} has ended as {{ $labels.outcome }}. Run: conclave report {{ $labels.cluster }}"
      # The alert above is still firing at a second failover, so that one would send no message.
      - alert: ConclaveFailedOverAgain
        expr: max by (cluster) (changes(conclave_attempts_total{kind="failover",outcome="promoted"}[10m]) - resets(conclave_attempts_total{kind="failover",outcome="promoted"}[10m])) > 1
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }} has failed over again within ten minutes. Run: conclave history {{ $labels.cluster }}"
      - alert: ConclavePublisherDown
        expr: max by (cluster, publisher) (conclave_publisher_up) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Publisher {{ $labels.publisher }} would not get a new primary of {{ $labels.cluster }}. Run: conclave status {{ $labels.cluster }}"
      - alert: ConclavePublisherDrift
        expr: max by (cluster, publisher) (increase(conclave_publisher_drifts_total[10m])) > 0
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "Another client has changed the values of {{ $labels.cluster }} in publisher {{ $labels.publisher }}. The managers have repaired them."
      - alert: ConclaveWitnessDown
        expr: max by (cluster, witness) (conclave_witness_acknowledging) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Witness {{ $labels.witness }} does not acknowledge the commits of {{ $labels.cluster }}. Run: conclave status {{ $labels.cluster }}"
      - alert: ConclaveWitnessDiskLow
        expr: min by (witness) (conclave_witness_free_bytes) < 1024 * 1024 * 1024
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Witness {{ $labels.witness }} has less than 1 GiB of free disk space. It stops acknowledging commits when its disk is full."
      - alert: ConclaveNoLeader
        expr: max(conclave_raft_has_leader) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The managers have no leader, so no cluster can be failed over. Run: conclave status"
      - alert: ConclaveManagerDown
        expr: up{job="conclave"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape the manager {{ $labels.instance }}."
      - alert: ConclaveManagerCutOff
        expr: conclave_raft_has_leader == 0 and on () max(conclave_raft_has_leader) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The manager {{ $labels.instance }} runs, but does not reach the leader. Run: conclave status"
      - alert: ConclaveGroupWarning
        expr: max(conclave_group_health and conclave_raft_has_leader == 1) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Status has a warning about the group of managers. Run: conclave status"
      - alert: ConclaveNotScraped
        expr: absent(conclave_build_info)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus gets no metrics from any manager."
      # A cluster without any pass has a note in status, and no alert.
      - alert: ConclaveVerifyIsOld
        expr: >-
          time() - max by (cluster, server) (conclave_server_verified_timestamp_seconds) > 8 * 86400
          unless on (cluster, server) conclave_server_primary == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The rows of {{ $labels.server }} were last compared more than 8 days ago. Run: conclave verify {{ $labels.cluster }}"
      - alert: ConclaveVerifyIsIncomplete
        expr: >-
          count by (cluster, server) (conclave_server_verified_timestamp_seconds{result="incomplete"})
          unless on (cluster, server) conclave_server_primary == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The last pass could not compare some rows of {{ $labels.server }}. Run: conclave verify {{ $labels.cluster }} --show"
      - alert: ConclaveCertificateExpires
        expr: max by (manager) (conclave_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of manager {{ $labels.manager }} or its authority expires within 30 days. Run conclave tls renew NAME with the name of its certificate, or conclave tls replace-ca for the authority."
      - alert: ConclaveGuardCertificateExpires
        expr: max by (cluster, server) (conclave_guard_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of the guard of {{ $labels.server }} expires within 30 days. Run: conclave tls renew guard-{{ $labels.cluster }}-{{ $labels.server }}"
      # A token that was made for 30 days or less is meant to expire.
      - alert: ConclaveTokenExpires
        expr: >-
          max by (token) (conclave_token_expiry_timestamp_seconds) - time() < 30 * 86400
          and max by (token) (conclave_token_expiry_timestamp_seconds - conclave_token_issue_timestamp_seconds) > 30 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The API token {{ $labels.token }} expires within 30 days. Run: conclave token renew {{ $labels.token }}"
