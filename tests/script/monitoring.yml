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

  # One node stays near its memory budget; another only has a peak.
  - interval: 1m
    input_series:
      - {series: 'sluice_memory_budget_bytes{instance="1"}', values: '1000x30'}
      - {series: 'sluice_memory_budget_bytes{instance="2"}', values: '1000x30'}
      - {series: 'process_resident_memory_bytes{instance="1"}', values: '890x9 910x20'}
      - {series: 'process_resident_memory_bytes{instance="2"}', values: '500x9 950x5 500x15'}
    alert_rule_test:
      - {eval_time: 19m, alertname: SluiceMemoryLow}
      - eval_time: 21m
        alertname: SluiceMemoryLow
        exp_alerts:
          - exp_labels: {severity: warning, instance: "1"}
            exp_annotations:
              summary: "The node has almost used up its memory, and may be killed."
              description: "Compare sluice_memory_share_used_bytes with the limits, and give the node more memory."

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

  # Reclaimable space counts as free, unless it stays occupied on a nearly full disk. Instance 1 gets
  # its space back, 2 has too little even so, 3 does not get it back, 4 is an older node, and 5
  # fills up within a day only without its reclaimable space.
  - interval: 5m
    input_series:
      - {series: 'sluice_disk_free_bytes{instance="1"}', values: '4000000000x82 90000000000x20'}
      - {series: 'sluice_journal_reclaimable_bytes{instance="1"}', values: '3000000000x78 86000000000x3 0x20'}
      - {series: 'sluice_disk_free_bytes{instance="2"}', values: '4000000000x100'}
      - {series: 'sluice_journal_reclaimable_bytes{instance="2"}', values: '1000000000x100'}
      - {series: 'sluice_disk_free_bytes{instance="3"}', values: '4000000000x100'}
      - {series: 'sluice_journal_reclaimable_bytes{instance="3"}', values: '50000000000x100'}
      - {series: 'sluice_disk_free_bytes{instance="4"}', values: '4000000000x100'}
      - {series: 'sluice_disk_free_bytes{instance="5"}', values: '100000000000-500000000x100'}
      - {series: 'sluice_journal_reclaimable_bytes{instance="5"}', values: '100000000000x100'}
    alert_rule_test:
      - eval_time: 410m
        alertname: SluiceDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: critical, instance: "2"}
            exp_annotations: &fills_up
              summary: "The node's disk is nearly full. A node with a full disk rejects records."
              description: "Lower the retention, delete streams or enlarge the disk."
          - exp_labels: {severity: critical, instance: "4"}
            exp_annotations: *fills_up
      - eval_time: 410m
        alertname: SluiceDiskReclaimsSlowly
        exp_alerts:
          - exp_labels: {severity: critical, instance: "3"}
            exp_annotations:
              summary: "The node's disk is nearly full, and the space of deleted records is being freed too slowly."
              description: "Reduce the write rate until the free space grows, or enlarge the disk."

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

  # A delivery's sample moves to another node, and then rises. A new query has failures at once.
  - interval: 1m
    input_series:
      - {series: 'sluice_job_failures_total{job="a",instance="1",account="0",kind="delivery",name="d"}', values: '3x29 stale'}
      - {series: 'sluice_job_failures_total{job="a",instance="2",account="0",kind="delivery",name="d"}', values: '_x30 3x9 4x40'}
      - {series: 'sluice_job_failures_total{job="a",instance="2",account="0",kind="query",name="q"}', values: '_x60 1x20'}
      - {series: 'sluice_job_failures_total{job="a",instance="2",account="0",kind="mapping",name="m"}', values: '_x60 0x20'}
    alert_rule_test:
      - {eval_time: 35m, alertname: SluiceJobDeadLetters}
      - eval_time: 41m
        alertname: SluiceJobDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, job: a, account: "0", kind: delivery, name: d}
            exp_annotations: &dead_letters
              summary: "A job has left out records that failed or were late."
              description: "Run 'sluice dead-letter list --job KIND:NAME' to see them, or read the job's log."
      - eval_time: 61m
        alertname: SluiceJobDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, job: a, account: "0", kind: query, name: q}
            exp_annotations: *dead_letters
      - {eval_time: 77m, alertname: SluiceJobDeadLetters}

  # One of a query's two workers approaches its limit.
  - interval: 1m
    input_series:
      - {series: 'sluice_job_memory_used_ratio{job="a",instance="1",account="0",name="q"}', values: '0.2x20'}
      - {series: 'sluice_job_memory_used_ratio{job="a",instance="2",account="0",name="q"}', values: '0.7x9 0.8x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: SluiceQueryNearMemoryLimit}
      - eval_time: 12m
        alertname: SluiceQueryNearMemoryLimit
        exp_alerts:
          - exp_labels: {severity: warning, job: a, account: "0", name: q}
            exp_annotations:
              summary: "A query is close to its memory limit, at which it stops."
              description: "Run 'sluice query describe' to see the remedy."

  # One transaction stays open while its shard changes leaders. Another producer commits in time.
  - interval: 1m
    input_series:
      - {series: 'sluice_transaction_delay_seconds{job="a",instance="1",account="0",stream="orders",transaction="a\"b"}', values: '30+60x5 stale'}
      - {series: 'sluice_transaction_delay_seconds{job="a",instance="2",account="0",stream="orders",transaction="a\"b"}', values: '_x6 390+60x2 stale'}
      - {series: 'sluice_transaction_delay_seconds{job="a",instance="1",account="0",stream="clicks",transaction="sink"}', values: '30+60x4 30+60x4'}
    alert_rule_test:
      - {eval_time: 5m, alertname: SluiceTransactionDelaysReaders}
      - eval_time: 6m
        alertname: SluiceTransactionDelaysReaders
        exp_alerts:
          - exp_labels: {severity: warning, job: a, account: "0", stream: orders, transaction: 'a"b'}
            exp_annotations:
              summary: "An open Kafka transaction delays the readers of a stream."
              description: "Check its producer, or run 'sluice transaction abort' with the id in the label transaction."
      - {eval_time: 9m, alertname: SluiceTransactionDelaysReaders}

  # Node 1's uploads keep failing, and its shards fall behind. Node 2 has a single failure.
  - interval: 1m
    input_series:
      - {series: 'sluice_store_upload_failures_total{job="a",instance="1"}', values: '0+2x60'}
      - {series: 'sluice_store_upload_failures_total{job="a",instance="2"}', values: '0x5 1x55'}
      - {series: 'sluice_store_shards_behind{job="a",instance="1"}', values: '0x10 4x50'}
      - {series: 'sluice_store_shards_behind{job="a",instance="2"}', values: '0x10 1x5 0x45'}
      - {series: 'sluice_store_read_failures_total{job="a",instance="1"}', values: '0+2x60'}
      - {series: 'sluice_store_read_failures_total{job="a",instance="2"}', values: '0x5 1x55'}
    alert_rule_test:
      - {eval_time: 25m, alertname: SluiceStoreReadsFail}
      - eval_time: 35m
        alertname: SluiceStoreReadsFail
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: "1"}
            exp_annotations:
              summary: "Reads from the object store are failing, so older records may be unavailable."
              description: "Run 'sluice store describe', and check the node's log for the reason."
      - {eval_time: 25m, alertname: SluiceStoreUploadsFail}
      - {eval_time: 35m, alertname: SluiceStoreBehind}
      - eval_time: 35m
        alertname: SluiceStoreUploadsFail
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: "1"}
            exp_annotations:
              summary: "Uploads to the object store are failing, so records accumulate on the local disks."
              description: "Check the store, and the node's log for the reason."
      - eval_time: 45m
        alertname: SluiceStoreBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: "1"}
            exp_annotations:
              summary: "Some shards have old records that are not in the object store yet."
              description: "Run 'sluice store describe', and check the store's speed and store-rate."

  # One read of a damaged object is enough.
  - interval: 1m
    input_series:
      - {series: 'sluice_store_damaged_total{job="a",instance="1"}', values: '0x10 1x90'}
    alert_rule_test:
      - {eval_time: 9m, alertname: SluiceStoreDamaged}
      - {eval_time: 80m, alertname: SluiceStoreDamaged}
      - eval_time: 12m
        alertname: SluiceStoreDamaged
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: "1"}
            exp_annotations:
              summary: "The object store has lost or damaged an object, which the cluster repairs if it can."
              description: "Run 'sluice store describe', and check the bucket's lifecycle rules."

  # A trim or deletion by any client alerts if the backup lacks its records.
  - interval: 1m
    input_series:
      - {series: 'sluice_backup_missed_records_total{job="a",instance="1"}', values: '0x10 6x90'}
    alert_rule_test:
      - {eval_time: 9m, alertname: SluiceBackupMissedRecords}
      - {eval_time: 80m, alertname: SluiceBackupMissedRecords}
      - eval_time: 12m
        alertname: SluiceBackupMissedRecords
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations:
              summary: "Records were deleted before the continuous backup had them, so no restore has them."
              description: "Run 'sluice store describe', and repair or resume the store."

  # Damage alerts for as long as any node reports it, and only the latest verification counts.
  - interval: 1m
    input_series:
      - {series: 'sluice_backup_damaged_objects{job="a",instance="1"}', values: '0x20 1x300 0x50'}
      - {series: 'sluice_backup_damaged_objects{job="a",instance="2"}', values: '0x370'}
      - {series: 'sluice_backup_verification_age_seconds{job="a",instance="1"}', values: '0+60x370'}
      - {series: 'sluice_backup_verification_age_seconds{job="a",instance="2"}', values: '200000x370'}
    alert_rule_test:
      - {eval_time: 10m, alertname: SluiceBackupDamaged}
      - {eval_time: 6h, alertname: SluiceBackupDamaged}
      - {eval_time: 5h, alertname: SluiceBackupUnverified}
      - eval_time: 5h
        alertname: SluiceBackupDamaged
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: "The last verification found that a restore would lose data."
              description: "Restore the objects that 'sluice store describe' lists, and run 'sluice store verify'."

  # A short stall raises no alert, and a hung disk names its node.
  - interval: 15s
    input_series:
      - {series: 'sluice_stalled{job="a",instance="1"}', values: '0x3 1x2 0x20'}
      - {series: 'sluice_stalled{job="a",instance="2"}', values: '0x7 1x20'}
    alert_rule_test:
      - {eval_time: 2m, alertname: SluiceNodeStalled}
      - eval_time: 4m
        alertname: SluiceNodeStalled
        exp_alerts:
          - exp_labels: {severity: critical, job: a, instance: "2"}
            exp_annotations:
              summary: "The node runs, but its disk, a lane or its map makes no progress."
              description: "Check /health/ready for the reason, and the kernel log for disk errors."

  # A Kafka coordinator fills up, and then evicts a group.
  - interval: 1m
    input_series:
      - {series: 'sluice_kafka_coordinator_used_percent{instance="1"}', values: '50x9 90x20'}
      - {series: 'sluice_kafka_offsets_evicted_total{instance="1"}', values: '0x24 8x5'}
    alert_rule_test:
      - {eval_time: 15m, alertname: SluiceKafkaCoordinatorFull}
      - {eval_time: 22m, alertname: SluiceKafkaOffsetsEvicted}
      - eval_time: 22m
        alertname: SluiceKafkaCoordinatorFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: "1"}
            exp_annotations:
              summary: "At 100, new groups may lose their offsets when they are idle."
              description: "Delete Kafka consumer groups that you no longer need."
      - eval_time: 28m
        alertname: SluiceKafkaOffsetsEvicted
        exp_alerts:
          - exp_labels: {severity: warning, instance: "1"}
            exp_annotations:
              summary: "Idle groups have lost their offsets."
              description: "The log names them. Delete groups that you no longer need."

  # The first node of a grown cluster still has its original settings.
  - interval: 1m
    input_series:
      - {series: 'sluice_peers_unlisted{job="a",instance="1"}', values: '1x70'}
      - {series: 'sluice_peers_unlisted{job="a",instance="2"}', values: '0x70'}
    alert_rule_test:
      - {eval_time: 50m, alertname: SluicePeersUnlisted}
      - eval_time: 65m
        alertname: SluicePeersUnlisted
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: "1"}
            exp_annotations:
              summary: "The node's settings name no other node, so with an empty disk it would form a new cluster."
              description: "List all nodes in its cluster setting, and restart it."

  # A subscription pattern skips a topic once.
  - interval: 1m
    input_series:
      - {series: 'sluice_kafka_patterns_undecided_total{instance="1"}', values: '0x9 1x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: SluiceKafkaPatternTooComplex}
      - eval_time: 13m
        alertname: SluiceKafkaPatternTooComplex
        exp_alerts:
          - exp_labels: {severity: warning, instance: "1"}
            exp_annotations:
              summary: "A Kafka group does not read a topic, because its subscription pattern is too complex."
              description: "The log names both. Simplify the pattern, or list the topics."

  # Node 1 keeps another value. Node 2 differs only during a rolling restart.
  - interval: 1m
    input_series:
      - {series: 'sluice_settings_differing{job="a",instance="1"}', values: '2x70'}
      - {series: 'sluice_settings_differing{job="a",instance="2"}', values: '1x20 0x50'}
    alert_rule_test:
      - {eval_time: 50m, alertname: SluiceSettingsDiffer}
      - eval_time: 65m
        alertname: SluiceSettingsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, job: a, instance: "1"}
            exp_annotations:
              summary: "The node's files differ from the cluster in a setting that must be the same on all nodes."
              description: "Run 'sluice cluster config', and give all nodes the same value."

  # A fenced cluster raises one alert. In another, failures continue under a new controller leader.
  - interval: 1m
    input_series:
      - {series: 'sluice_store_fenced{job="a",instance="1"}', values: '0x10 1x50'}
      - {series: 'sluice_store_fenced{job="a",instance="2"}', values: '0x10 1x50'}
      - {series: 'sluice_store_fenced{job="b",instance="8"}', values: '0x60'}
      - {series: 'sluice_store_failing{job="b",instance="8"}', values: '1x19 0x40'}
      - {series: 'sluice_store_failing{job="b",instance="9"}', values: '0x19 1x40'}
      # The node with the most recent state decides.
      - {series: 'sluice_backup_age_seconds{job="a",instance="1"}', values: '0+60x59'}
      - {series: 'sluice_backup_age_seconds{job="b",instance="8"}', values: '0+60x59'}
      - {series: 'sluice_backup_age_seconds{job="b",instance="9"}', values: '90x59'}
    alert_rule_test:
      - {eval_time: 10m, alertname: SluiceBackupBehind}
      - eval_time: 12m
        alertname: SluiceBackupBehind
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: "The continuous backup is behind, so a restore would lose more than the last two minutes."
              description: "Run 'sluice store describe' to see the reason."
      - {eval_time: 9m, alertname: SluiceStoreFenced}
      - {eval_time: 25m, alertname: SluiceStoreFailing}
      - eval_time: 12m
        alertname: SluiceStoreFenced
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: "Another cluster has claimed the object store, so this one uploads and deletes nothing."
              description: "Run 'sluice store describe', and decide which cluster is to own the store."
      - eval_time: 35m
        alertname: SluiceStoreFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: b}
            exp_annotations:
              summary: "The cluster cannot confirm that it owns the object store, or cannot delete objects."
              description: "Run 'sluice store describe' to see the reason."

  # Of the Kafka groups, "stuck" has an unknown lag in one partition and a small one in the others.
  # "starting" commits after half an hour, "stopped" has no members, and "connect" has no topics.
  - interval: 1m
    input_series:
      - {series: 'sluice_kafka_group_members{group="stuck"}', values: '1x70'}
      - {series: 'sluice_kafka_group_lag_unknown_partitions{group="stuck"}', values: '1x70'}
      - {series: 'sluice_kafka_group_lag_seconds{group="stuck"}', values: '2x70'}
      - {series: 'sluice_kafka_group_members{group="starting"}', values: '1x70'}
      - {series: 'sluice_kafka_group_lag_unknown_partitions{group="starting"}', values: '3x30 0x40'}
      - {series: 'sluice_kafka_group_members{group="stopped"}', values: '0x70'}
      - {series: 'sluice_kafka_group_lag_unknown_partitions{group="stopped"}', values: '1x70'}
      - {series: 'sluice_kafka_group_members{group="connect"}', values: '2x70'}
      - {series: 'sluice_kafka_group_lag_unknown_partitions{group="connect"}', values: '0x70'}
    alert_rule_test:
      - {eval_time: 59m, alertname: SluiceKafkaGroupLagUnknown}
      - eval_time: 61m
        alertname: SluiceKafkaGroupLagUnknown
        exp_alerts:
          - exp_labels: {severity: warning, group: stuck}
            exp_annotations:
              summary: >-
                A running Kafka consumer group's lag is unknown, usually because it has never
                committed in a partition with records.
              description: >-
                Run 'sluice group lag' to find the partition, and check the log of its member.

  # The consumer of "hung" leaves after five minutes, and its coordinator then moves. "retired" has
  # had no member for days, and the records that wait for it are about to expire.
  - interval: 1m
    input_series:
      - {series: 'sluice_kafka_group_members{group="hung",instance="1"}', values: '1x5 0x5 stale'}
      - {series: 'sluice_kafka_group_members{group="hung",instance="2"}', values: '_x11 0x80'}
      - {series: 'sluice_kafka_group_lag_seconds{group="hung",instance="2"}', values: '0+60x90'}
      - {series: 'sluice_kafka_group_lag_retention_ratio{group="hung"}', values: '0.06x90'}
      - {series: 'sluice_kafka_group_members{group="retired"}', values: '0x90'}
      - {series: 'sluice_kafka_group_lag_seconds{group="retired"}', values: '500000x90'}
      - {series: 'sluice_kafka_group_lag_retention_ratio{group="retired"}', values: '0.8x90'}
    promql_expr_test:
      - expr: count by (alertname, group) (ALERTS{alertstate="firing",group!=""})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="SluiceKafkaGroupLags",group="hung"}', value: 1}
          - {labels: '{alertname="SluiceKafkaGroupRecordsExpiring",group="retired"}', value: 1}

  # Groups pause "read" and "calm", which its raised limits serve. "table" is compacted.
  - interval: 1m
    input_series:
      - {series: 'sluice_kafka_group_pauses_scaling{stream="read",group="a"}', values: '1x20'}
      - {series: 'sluice_kafka_group_pauses_scaling{stream="read",group="b"}', values: '1x20'}
      - {series: 'sluice_kafka_group_pauses_scaling{stream="calm",group="a"}', values: '1x20'}
      - {series: 'sluice_stream_held_back_shards{stream="read"}', values: '4x20'}
      - {series: 'sluice_stream_held_back_shards{stream="calm"}', values: '4x20'}
      - {series: 'sluice_stream_held_back_shards{stream="table"}', values: '4x20'}
      - {series: 'sluice_stream_throttled_records_per_second{stream="read"}', values: '9x20'}
      - {series: 'sluice_stream_throttled_records_per_second{stream="calm"}', values: '0x20'}
      - {series: 'sluice_stream_throttled_records_per_second{stream="table"}', values: '9x20'}
    promql_expr_test:
      - expr: count by (stream, group) (ALERTS{alertname="SluicePausedStreamThrottled"})
        eval_time: 15m
        exp_samples:
          - {labels: '{stream="read",group="a"}', value: 1}
          - {labels: '{stream="read",group="b"}', value: 1}
          - {labels: '{stream="table"}', value: 1}
