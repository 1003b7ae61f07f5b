# Tests that some alert fires in every kind of outage, above all when metrics are missing. Each case
# lists all the alerts that are firing. monitoring.sh runs this file.
rule_files: [../../deploy/monitoring/sluice.rules.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster with a notice, and a foreign target that is down
    interval: 1m
    input_series:
      - {series: 'up{job="sluice",instance="1"}', values: '1x60'}
      - {series: 'up{job="printer",instance="1"}', values: '0x60'}
      - {series: 'sluice_ready{job="sluice",instance="1"}', values: '1x60'}
      - {series: 'sluice_nodes_alive{job="sluice",instance="1"}', values: '1x60'}
      - {series: 'sluice_uptime_seconds{job="sluice",instance="1"}', values: '0+60x40 0+60x20'}
      - {series: 'sluice_health_status{job="sluice",status="healthy"}', values: '1x60'}
      - {series: 'sluice_health_status{job="sluice",status="unknown"}', values: '0x60'}
      - {series: 'sluice_health_finding{job="sluice",kind="k",severity="notice"}', values: '1x60'}
    promql_expr_test:
      - expr: &firing count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 60m

  - name: Prometheus has no job for Sluice
    interval: 1m
    input_series:
      - {series: 'up{job="printer",instance="1"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples: [{labels: '{alertname="SluiceMetricsAbsent"}', value: 1}]

  # One cluster never responded, and its worker is up. The targets of another one have vanished.
  - name: all nodes are down while a third cluster is well
    interval: 1m
    input_series:
      - {series: 'up{job="eu-sluice",instance="1"}', values: '0x600'}
      - {series: 'up{job="eu-sluice",instance="worker"}', values: '1x600'}
      - {series: 'sluice_ready{job="events",instance="1"}', values: '1x9 stale'}
      - {series: 'sluice_ready{job="other",instance="1"}', values: '1x600'}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples: &both_down
          - {labels: '{alertname="SluiceClusterDown",job="eu-sluice"}', value: 1}
          - {labels: '{alertname="SluiceClusterDown",job="events"}', value: 1}
      - {expr: *firing, eval_time: 10h, exp_samples: *both_down}

  - name: a majority is down, so no node exports the leader's metrics
    interval: 1m
    input_series:
      - {series: 'up{job="sluice",instance="1"}', values: '1x60'}
      - {series: 'up{job="sluice",instance="2"}', values: '0x60'}
      - {series: 'up{job="sluice",instance="3"}', values: '0x60'}
      - {series: 'sluice_ready{job="sluice",instance="1"}', values: '1x60'}
      - {series: 'sluice_controller_leader{job="sluice",instance="1"}', values: '0x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="SluiceControllerWithoutLeader",job="sluice"}', value: 1}
          - {labels: '{alertname="SluiceTargetDown",job="sluice"}', value: 2}

  - name: a node is not scraped, and another one crashes every five minutes
    interval: 1m
    input_series:
      - {series: 'sluice_ready{job="a",instance="1"}', values: '1x60'}
      - {series: 'sluice_nodes_alive{job="a",instance="1"}', values: '2x60'}
      - series: 'sluice_uptime_seconds{job="a",instance="1"}'
        values: '0+60x19 0+60x4 0+60x4 0+60x4'
    promql_expr_test:
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="SluiceNodeNotScraped",job="a"}', value: 1}
          - {labels: '{alertname="SluiceNodeRestarts",job="a"}', value: 1}

  - name: findings outlast a change of the controller's leader
    interval: 1m
    input_series:
      - {series: 'sluice_ready{job="a",instance="1"}', values: '1x60'}
      - series: 'sluice_health_finding{job="a",instance="1",kind="k",severity="risk"}'
        values: '1x19 stale'
      - series: 'sluice_health_finding{job="a",instance="2",kind="k",severity="risk"}'
        values: '_x20 1x40'
      - series: 'sluice_health_status{job="a",instance="1",status="degraded"}'
        values: '1x19 stale'
      - {series: 'sluice_health_status{job="a",instance="2",status="unknown"}', values: '_x20 1x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 29m}
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="SluiceClusterAtRisk",job="a"}', value: 1}
          - {labels: '{alertname="SluiceClusterDegraded",job="a"}', value: 1}

  - name: a migration stalls for two minutes, and later for good
    interval: 1m
    input_series:
      - {series: 'sluice_ready{job="a",instance="1"}', values: '1x60'}
      - series: 'sluice_health_finding{job="a",kind="migration_stalled",severity="notice"}'
        values: '1x2 0x6 1x40'
    promql_expr_test:
      - {expr: *firing, eval_time: 12m}
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="SluiceMigrationStalled",job="a"}', value: 1}

  - name: shards are unavailable, and a link has failed
    interval: 1m
    input_series:
      - {series: 'sluice_ready{job="a",instance="1"}', values: '1x60'}
      - {series: 'sluice_health_status{job="a",instance="1",status="unavailable"}', values: '1x60'}
      - {series: 'sluice_links_failed{job="a",instance="1"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="SluiceClusterUnavailable",job="a"}', value: 1}
          - {labels: '{alertname="SluiceLinkFailed",job="a"}', value: 1}
