#!/bin/bash
# Consumers with default settings follow splits, also without a node. Prints their delays.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "the Python clients are installed" kafka_python_ready
must "Kafka is installed" kafka_java_ready
must "KafkaJS is installed" node_ready
COMPAT_FRANZ=$("$kafka_tests/install" franz) || exit
COMPAT_KCL=$("$repo/tests/registry/kcl/build" 3.5.1) || exit
must "the server starts" kafka_up
export COMPAT_FRANZ COMPAT_KCL COMPAT_NODE=$node COMPAT_CLASSPATH=${java[-1]}
export AWS_REGION=$AWS_DEFAULT_REGION AWS_EC2_METADATA_DISABLED=true
program 900 "$python" "$repo/tests/registry/follow_split.py"
kafka_check_nodes
