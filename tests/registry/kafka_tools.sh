#!/bin/bash
# The classes behind kafka-topics.sh, kafka-configs.sh and Kafka's other command-line tools.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "Kafka is installed" kafka_java_ready
must "the server starts" kafka_up
groups=consumer.group.ConsumerGroupCommand

# prints PATTERN CLASS ARGUMENT...; fails PATTERN CLASS ARGUMENT...
prints() { kafka_tool 0 "${@:2}" && says "$1"; }
fails() { kafka_tool 1 "${@:2}" && says "$1"; }

must "topics --create" prints 'Created topic t' \
    TopicCommand --create --topic t --config retention.ms=3600000
check "topics --create again" fails 'already exists' TopicCommand --create --topic t
check "console-producer" "${java[@]}" org.apache.kafka.tools.ConsoleProducer \
    --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic t < <(seq 10)
check "topics --alter" kafka_tool 0 TopicCommand --alter --topic t --partitions 3
check "topics --list" prints '^t$' TopicCommand --list
check "topics --describe" prints 'PartitionCount: 3.*retention.ms=3600000' \
    TopicCommand --describe --topic t
check "it lists the leaders" says 'Partition: 2.*Leader: [1-3].*Isr: [1-3]'

check "configs --alter" kafka_tool 0 ConfigCommand --alter --topic t \
    --add-config retention.bytes=5000000 --delete-config retention.ms
check "configs --describe" prints 'retention.bytes=5000000' \
    ConfigCommand --describe --entity-type topics
check "configs of a broker" prints 'num.partitions=1' ConfigCommand --describe --broker 1 --all

check "console-consumer" kafka_tool 0 consumer.ConsoleConsumer --topic t --group g \
    --from-beginning --max-messages 6
check "it prints the records" cmp <(grep -x '[0-9]*' "$work/out") <(seq 6)
check "consumer-groups --describe" prints '^g +t +0 +6 +10 +4 ' $groups --describe --group g
check "consumer-groups --reset-offsets" prints 'g +t +0 +2' \
    $groups --reset-offsets --group g --topic t:0 --to-offset 2 --execute
check "groups --list" prints '^g ' GroupsCommand --list
check "consumer-groups --delete" prints successful $groups --delete --group g

echo '{"version": 1, "partitions": [{"topic": "t", "partition": 0, "offset": 3}]}' >"$work/trim"
check "delete-records" prints 'low_watermark: 3' \
    DeleteRecordsCommand --offset-json-file "$work/trim"
check "get-offsets" prints '^t:0:3$' GetOffsetShell --time earliest
check "log-dirs" prints '"partition":"t-0","size":[1-9]' LogDirsCommand --describe --topic-list t
check "broker-api-versions" prints 'Metadata\(3\): 0 to' BrokerApiVersionsCommand
check "cluster cluster-id" exits 0 "${java[@]}" org.apache.kafka.tools.ClusterTool cluster-id \
    --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"
check "producer-perf-test" prints '^1000 records sent' ProducerPerformance --topic t \
    --num-records 1000 --record-size 100 --throughput -1
check "metadata-quorum" prints '^LeaderId: +[1-3]' MetadataQuorumCommand describe --status
check "transactions list" prints TransactionalId TransactionsCommand list
check "leader-election" kafka_tool 0 LeaderElectionCommand --election-type unclean \
    --all-topic-partitions
jq -n '{version: 1, partitions: [range(3) | {topic: "t", partition: ., replicas: [1]}]}' \
    >"$work/plan"
check "reassign-partitions --execute" prints 'Successfully started' \
    reassign.ReassignPartitionsCommand --execute --reassignment-json-file "$work/plan"
check "reassign-partitions --list" until_ok 60 prints 'No partition reassignments' \
    reassign.ReassignPartitionsCommand --list
check "the topic has one replica" prints 'ReplicationFactor: 1' TopicCommand --describe --topic t
check "topics --describe, with the internal topic" prints __consumer_offsets TopicCommand --describe
check "topics --delete" kafka_tool 0 TopicCommand --delete --topic t
kafka_check_nodes
