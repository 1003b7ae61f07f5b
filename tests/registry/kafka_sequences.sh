#!/bin/bash
# Seeded random sequences of client operations have the same results on Apache Kafka and on Sluice.
# Usage: tests/registries kafka_sequences [FIRST_SEED [LAST_SEED]]
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

first=${1:-1} last=${2:-${1:-30}}
# Kafka otherwise computes a group's assignment later, in the background.
apache_properties=(group.consumer.assignment.interval.ms=0
    group.consumer.assignor.offload.enable=false)
must "Apache Kafka starts" apache_kafka_up
export APACHE_KAFKA=$KAFKA_BOOTSTRAP_SERVERS KAFKA_SERVER=sluice
must "Sluice starts" kafka_up
PYTHONPATH=$repo/tests/permissions:$PYTHONPATH
program $((20 * (last - first + 1))) "$python" "$kafka_tests/sequences/main.py" "$first" "$last"
kafka_check_nodes
