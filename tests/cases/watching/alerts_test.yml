# For promtool test rules. The time is 0 at the first sample, and a day has 86400 s.
rule_files: [../../../deploy/monitoring/alerts.yml]
tests:
  - name: one manager is cut off
    interval: 1m
    input_series:
      - {series: 'conclave_raft_has_leader{instance="m1"}', values: 1x20}
      - {series: 'conclave_raft_has_leader{instance="m2"}', values: 0x20}
      - {series: 'conclave_group_health{instance="m1"}', values: 1x20}
      - {series: 'conclave_group_health{instance="m2"}', values: 2x20}
    alert_rule_test:
      - eval_time: 3m
        alertname: ConclaveManagerCutOff
        exp_alerts:
          - exp_labels: {severity: warning, instance: m2}
            exp_annotations: {summary: "The manager m2 runs, but does not reach the leader. Run: conclave status"}
      - {eval_time: 3m, alertname: ConclaveNoLeader, exp_alerts: []}
      - eval_time: 16m
        alertname: ConclaveGroupWarning
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "Status has a warning about the group of managers. Run: conclave status"}

  - name: a lost majority raises one alert
    interval: 1m
    input_series:
      - {series: 'conclave_raft_has_leader{instance="m1"}', values: 0x20}
      - {series: 'conclave_group_health{instance="m1"}', values: 2x20}
    alert_rule_test:
      - {eval_time: 16m, alertname: ConclaveManagerCutOff, exp_alerts: []}
      - {eval_time: 16m, alertname: ConclaveGroupWarning, exp_alerts: []}
      - eval_time: 16m
        alertname: ConclaveNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "The managers have no leader, so no cluster can be failed over. Run: conclave status"}

  - name: only lasting credentials near their end raise an alert
    interval: 1m
    input_series:
      - {series: 'conclave_token_expiry_timestamp_seconds{token="old"}', values: 86400x20}
      - {series: 'conclave_token_issue_timestamp_seconds{token="old"}', values: -8640000x20}
      - {series: 'conclave_token_expiry_timestamp_seconds{token="short"}', values: 86400x20}
      - {series: 'conclave_token_issue_timestamp_seconds{token="short"}', values: 0x20}
      - {series: 'conclave_token_expiry_timestamp_seconds{token="new"}', values: 8640000x20}
      - {series: 'conclave_token_issue_timestamp_seconds{token="new"}', values: 0x20}
      - {series: 'conclave_guard_certificate_expiry_timestamp_seconds{cluster="app1",server="db1"}', values: 86400x20}
      - {series: 'conclave_guard_certificate_expiry_timestamp_seconds{cluster="app1",server="db2"}', values: 8640000x20}
    alert_rule_test:
      - eval_time: 16m
        alertname: ConclaveTokenExpires
        exp_alerts:
          - exp_labels: {severity: warning, token: old}
            exp_annotations: {summary: "The API token old expires within 30 days. Run: conclave token renew old"}
      - eval_time: 16m
        alertname: ConclaveGuardCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, cluster: app1, server: db1}
            exp_annotations: {summary: "The certificate of the guard of db1 expires within 30 days. Run: conclave tls renew guard-app1-db1"}

  - name: a restart is no failover, and the next failover is one
    interval: 1m
    input_series:
      - {series: 'conclave_attempts_total{cluster="app1",kind="failover",outcome="promoted"}', values: 2x20 0x10 1x10}
    alert_rule_test:
      - {eval_time: 25m, alertname: ConclaveFailedOver, exp_alerts: []}
      - eval_time: 35m
        alertname: ConclaveFailedOver
        exp_alerts:
          - exp_labels: {severity: warning, cluster: app1, outcome: promoted}
            exp_annotations: {summary: "A failover of app1 has ended as promoted. Run: conclave report app1"}

  - name: a second failover after two minutes has an alert of its own
    interval: 1m
    input_series:
      - {series: 'conclave_attempts_total{cluster="app1",kind="failover",outcome="promoted"}', values: 3x4 0x4 1 1 2x5}
    alert_rule_test:
      - {eval_time: 11m, alertname: ConclaveFailedOverAgain, exp_alerts: []}
      - eval_time: 13m
        alertname: ConclaveFailedOverAgain
        exp_alerts:
          - exp_labels: {severity: warning, cluster: app1}
            exp_annotations: {summary: "app1 has failed over again within ten minutes. Run: conclave history app1"}

  - name: a risk and an outage page, and maintenance does not
    interval: 1m
    input_series:
      - {series: 'conclave_failover_ready{cluster="paused",fault="process"}', values: 0x5}
      - {series: 'conclave_cluster_paused{cluster="paused"}', values: 1x5}
      - {series: 'conclave_problem{cluster="paused",code="problem.primary_down",severity="critical"}', values: 1x5}
      - {series: 'conclave_failover_ready{cluster="drained",fault="process"}', values: 0x5}
      - {series: 'conclave_cluster_paused{cluster="drained"}', values: 0x5}
      - {series: 'conclave_cluster_drained_servers{cluster="drained"}', values: 1x5}
      - {series: 'conclave_failover_ready{cluster="bare",fault="process"}', values: 0x5}
      - {series: 'conclave_cluster_drained_servers{cluster="bare"}', values: 0x5}
      - {series: 'conclave_cluster_protection{cluster="risky",level="at_risk",reason="risk"}', values: 1x5}
    alert_rule_test:
      - eval_time: 3m
        alertname: ConclaveClusterNotProtected
        exp_alerts:
          - exp_labels: {severity: critical, cluster: bare}
            exp_annotations: {summary: "No failover would follow if the primary of bare died. Run: conclave status bare"}
      - eval_time: 3m
        alertname: ConclaveClusterAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, cluster: risky}
            exp_annotations: {summary: "A failover of risky could lose writes. Run: conclave status risky"}
      - eval_time: 3m
        alertname: ConclaveCriticalProblem
        exp_alerts:
          - exp_labels: {severity: critical, cluster: paused, code: problem.primary_down}
            exp_annotations: {summary: "paused has problem.primary_down. Run: conclave status paused"}

  - name: an old or an incomplete comparison of a replica warns
    interval: 1m
    input_series:
      - {series: 'conclave_server_verified_timestamp_seconds{cluster="app1",server="db1",result="equal"}', values: -800000x20}
      - {series: 'conclave_server_primary{cluster="app1",server="db1"}', values: 1x20}
      - {series: 'conclave_server_verified_timestamp_seconds{cluster="app1",server="db2",result="equal"}', values: -800000x20}
      - {series: 'conclave_server_verified_timestamp_seconds{cluster="app1",server="db3",result="incomplete"}', values: 0x20}
    alert_rule_test:
      - eval_time: 15m
        alertname: ConclaveVerifyIsOld
        exp_alerts:
          - exp_labels: {severity: warning, cluster: app1, server: db2}
            exp_annotations: {summary: "The rows of db2 were last compared more than 8 days ago. Run: conclave verify app1"}
      - eval_time: 15m
        alertname: ConclaveVerifyIsIncomplete
        exp_alerts:
          - exp_labels: {severity: warning, cluster: app1, server: db3}
            exp_annotations: {summary: "The last pass could not compare some rows of db3. Run: conclave verify app1 --show"}
