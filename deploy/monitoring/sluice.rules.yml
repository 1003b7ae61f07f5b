# Prometheus alerts (rule_files). deploy/manual/generate creates this file from
# server/node/metrics_manual.c.
groups:
  - name: sluice
    rules:
      - alert: SluiceNodeNotReady
        expr: sluice_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The node does not serve."
          description: "/health/ready gives the reason."
      - alert: SluiceControllerWithoutLeader
        expr: max by (job) (sluice_controller_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The controller has no leader, so streams cannot be changed."
          description: "Start the nodes that are down."
      - alert: SluiceNodeDown
        expr: max by (job) (sluice_nodes) - max by (job) (sluice_nodes_alive) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A node is down or drains."
          description: "Start it, or remove it from the cluster."
      - alert: SluiceShardsWithoutLeader
        expr: max by (job) (sluice_shards_without_leader) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Some shards take no records."
          description: "Start the nodes that are down."
      - alert: SluiceShardsUnderReplicated
        expr: max by (job) (sluice_shards_under_replicated) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Some shards have too few live replicas."
          description: "Start the nodes that are down, or add nodes."
      - alert: SluiceDiskFillsUp
        expr: sluice_disk_free_bytes < 5 * 1024^3 or predict_linear(sluice_disk_free_bytes[6h], 86400) < 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "The disk of the node is nearly full. A node with a full disk refuses records."
          description: "Lower the retention, delete streams or enlarge the disk."
      - alert: SluiceDamageUnrepaired
        expr: sluice_damage_unrepaired > 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "Data is damaged, and no live node has a good copy."
          description: "Start the nodes that are down."
      - alert: SluicePutsSlowed
        expr: rate(sluice_put_slowed_total[5m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Producers wait for a slow replica."
          description: "Compare disks and network of the nodes, or spread the load over more nodes."
      - alert: SluiceProcessorsBusy
        expr: sluice_lanes_busy > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The processors of the node are the limit."
          description: "Add nodes. The manual's page on performance tells what else helps a busy lane."
      - alert: SluicePutsThrottled
        expr: rate(sluice_put_throttled_total[5m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Producers exceed the write limits of shards."
          description: "Add shards, or lift the limits of the stream."
      - alert: SluiceHotKey
        expr: sluice_stream_hot_keys > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A single partition key makes most of the load of a shard, which a split cannot help."
          description: "Spread its records over several keys. sluice stream explain names the key."
      - alert: SluiceApplicationWithoutWorker
        expr: sluice_application_leases_free > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "An application has no worker."
          description: "Start one, or delete the application."
      - alert: SluiceApplicationLags
        expr: sluice_application_lag_seconds > 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "An application does not keep up. Records that are older than the retention are lost to it."
          description: "Start more workers, or add shards."
      - alert: SluiceClockWrong
        expr: sluice_shards_time_ahead > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of a node was wrong."
          description: "Check time synchronization on all nodes."
      - alert: SluiceVaultClosed
        expr: sluice_vault_open == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The node cannot open the cluster's keys, so it can neither encrypt nor decrypt."
          description: "See whether the token or the other KMS answers."
      - alert: SluiceAuditLogFailed
        expr: sluice_audit_usable == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The node refuses changes of the cluster because it cannot write its audit log."
          description: "Check the disk of the node."
      - alert: SluiceCertificateExpires
        expr: sluice_tls_certificate_left_seconds < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of the node expires soon."
          description: "Make a new one: sluice cert node."
      - alert: SluiceWorkerCutOff
        expr: sluice_worker_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A worker does not reach the cluster, so it does no jobs."
          description: "Its log gives the reason."
      - alert: SluiceJobStuck
        expr: sum by (job, kind, name) (sluice_job_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Records cannot be delivered now. They wait in their stream."
          description: "The job's state gives the reason: sluice delivery describe, sluice query describe."
      - alert: SluiceJobMissedRecords
        expr: sum by (job, kind, name) (increase(sluice_job_records_expired_total[10m])) > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "A stream deleted records before a job had read them."
          description: "Start more workers, or raise the retention of the stream."
