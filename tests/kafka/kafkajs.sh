#!/bin/bash
# KafkaJS administers a topic, writes to it, also in transactions, and reads it in a group.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "KafkaJS is installed" node_ready
must "the server starts" kafka_up
KAFKAJS_NO_PARTITIONER_WARNING=1 program 60 "$node" "$kafka_tests/kafkajs.mjs"
kafka_check_nodes
