# promtool test rules prometheus-rules.test.yml
rule_files: [prometheus-rules.yml]
evaluation_interval: 30s

tests:
  - name: a healthy cluster raises nothing, also with leadership transfers
    interval: 1m
    input_series:
      - {series: 'up{job="bursar", instance="a"}', values: 1x20}
      - {series: 'up{job="bursar", instance="b"}', values: 1x20}
      - {series: 'bursar_raft_is_leader{job="bursar", instance="a"}', values: 1x20}
      - {series: 'bursar_raft_is_leader{job="bursar", instance="b"}', values: 0x20}
      - {series: 'bursar_ready{job="bursar", instance="a"}', values: 1x20}
      - {series: 'bursar_ready{job="bursar", instance="b"}', values: 1x20}
      - {series: 'bursar_raft_stalled{job="bursar", instance="a"}', values: 0x20}
      - {series: 'bursar_raft_elections_won_total{job="bursar", instance="a"}', values: 0+1x20}
      - {series: 'bursar_raft_recent_elections{job="bursar", instance="a"}', values: 3x20}
      - {series: 'bursar_alerts_needing_attention{job="bursar", instance="a", kind="server_offline", severity="critical"}', values: 0x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}

  - name: a leader whose followers are dead does not count, and neither do its old alerts
    interval: 1m
    input_series:
      - {series: 'up{job="bursar", instance="a"}', values: 1x10}
      - {series: 'up{job="bursar", instance="b"}', values: 1 0x9}
      - {series: 'bursar_raft_is_leader{job="bursar", instance="a"}', values: 1x10}
      - {series: 'bursar_ready{job="bursar", instance="a"}', values: 1 0x9}
      - {series: 'bursar_alerts_needing_attention{job="bursar", instance="a", kind="server_offline", severity="critical"}', values: 1x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="BursarNoLeader"}', value: 1}
          - {labels: '{alertname="BursarNodeUnreachable", instance="b"}', value: 1}

  - name: nodes without bursar_ready report their alerts, and each cluster counts by itself
    interval: 1m
    input_series:
      - {series: 'bursar_raft_is_leader{job="bursar-1", instance="a"}', values: 1x5}
      - {series: 'bursar_alerts_needing_attention{job="bursar-1", instance="a", kind="server_offline", severity="critical"}', values: 2x5}
      - {series: 'bursar_raft_is_leader{job="bursar-2", instance="b"}', values: 0x5}
    promql_expr_test:
      - expr: count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="BursarAlert", job="bursar-1", severity="critical"}', value: 1}
          - {labels: '{alertname="BursarNoLeader", job="bursar-2", severity="critical"}', value: 1}

  - name: a cluster that cannot be scraped raises one alert
    interval: 1m
    input_series:
      - {series: 'up{job="bursar", instance="a"}', values: 0x10}
      - {series: 'up{job="bursar", instance="b"}', values: 0x10}
      - {series: 'up{job="other", instance="c"}', values: 0x10}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="BursarClusterUnreachable", job="bursar"}', value: 1}

  - name: stalls and frequent elections are reported
    interval: 1m
    input_series:
      - {series: 'bursar_raft_stalled{job="bursar", instance="a"}', values: 0 1x14}
      - {series: 'bursar_raft_recent_elections{job="bursar", instance="a"}', values: 0x5 2 4x8}
      - {series: 'bursar_raft_recent_elections{job="bursar", instance="b"}', values: 0x5 2 3x8}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="BursarNodeStalled", instance="a"}', value: 1}
          - {labels: '{alertname="BursarFrequentElections"}', value: 1}
