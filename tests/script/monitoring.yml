# Stories of alerts, played by `promtool test rules` in monitoring.sh.
rule_files: [../../deploy/monitoring/sluice.rules.yml]
evaluation_interval: 1m
tests:
  # Each of three nodes tells the number of nodes; only the controller's leader knows how many live. Another cluster is well.
  - interval: 1m
    input_series:
      - {series: 'sluice_nodes{job="a",instance="1"}', values: '3x60'}
      - {series: 'sluice_nodes{job="a",instance="2"}', values: '3x60'}
      - {series: 'sluice_nodes_alive{job="a",instance="1"}', values: '3x20 2x40'}
      - {series: 'sluice_nodes_alive{job="a",instance="2"}', values: '0x60'}
      - {series: 'sluice_nodes{job="b",instance="9"}', values: '1x60'}
      - {series: 'sluice_nodes_alive{job="b",instance="9"}', values: '1x60'}
    alert_rule_test:
      - {eval_time: 29m, alertname: SluiceNodeDown}
      - eval_time: 35m
        alertname: SluiceNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations: {summary: "A node is down or draining.", description: "Start it, or remove it from the cluster."}

  # A disk that will be full within a day, long before little is left.
  - interval: 5m
    input_series:
      - {series: 'sluice_disk_free_bytes{instance="1"}', values: '100000000000-500000000x100'}
      - {series: 'sluice_disk_free_bytes{instance="2"}', values: '100000000000x100'}
    alert_rule_test:
      - eval_time: 7h
        alertname: SluiceDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: critical, instance: "1"}
            exp_annotations:
              summary: "The node's disk is nearly full. A node with a full disk rejects records."
              description: "Lower the retention, delete streams or enlarge the disk."

  # A shard that moves from worker to worker is stuck with each for a while: the job is, all the time.
  - interval: 1m
    input_series:
      - {series: 'sluice_job_stuck{job="a",instance="1",kind="delivery",name="archive"}', values: '1x9 0x30'}
      - {series: 'sluice_job_stuck{job="a",instance="2",kind="delivery",name="archive"}', values: '0x9 1x30'}
    alert_rule_test:
      - {eval_time: 14m, alertname: SluiceJobStuck}
      - eval_time: 16m
        alertname: SluiceJobStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: a, kind: delivery, name: archive}
            exp_annotations:
              summary: "A job cannot make progress. Unprocessed records remain in the source stream."
              description: "Run 'sluice delivery describe' or 'sluice query describe' to see the reason."
