#!/bin/bash
# Slow consumers with default settings skip and repeat no record when their topic grows.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "the Python clients are installed" kafka_python_ready
must "Kafka is installed" kafka_java_ready
must "KafkaJS is installed" node_ready
COMPAT_FRANZ=$("$kafka_tests/install" franz) || exit
must "the server starts" kafka_up
export COMPAT_FRANZ COMPAT_NODE=$node COMPAT_CLASSPATH=${java[-1]}
program 400 "$python" "$repo/tests/registry/kafka_slow_split.py"
kafka_check_nodes
