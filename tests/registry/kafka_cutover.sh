#!/bin/bash
# tests/registries kafka_cutover [FIRST SEED [COUNT]]: random cutovers from Apache Kafka. Each group
# must receive what it would have received there, if the operator follows the commands' advice.
# shellcheck source=tests/kafka/migrate.bash
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/migrate.bash"

KAFKA_DIR=$("$kafka_tests/install" java)
export KAFKA_DIR
apache_properties=(log.initial.task.delay.ms=1000 log.retention.check.interval.ms=1000)
must "Apache Kafka starts" apache_kafka_up
export SOURCE_SERVERS=$KAFKA_BOOTSTRAP_SERVERS SOURCE_PID=$background_pid
must "three nodes start" kafka_up --set lanes=1
program 900 "$python" "$repo/tests/registry/kafka_cutover.py" "$@"
kafka_check_nodes
