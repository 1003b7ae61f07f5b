#!/bin/bash
# Producers with default settings are throttled for minutes, through splits and leader changes.
# With KAFKA_SERVER=apache, a quota of the same rate throttles them. Arguments select cases.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "the Python clients are installed" kafka_python_ready
must "Kafka is installed" kafka_java_ready
must "KafkaJS is installed" node_ready
must "franz-go is installed" env CGO_ENABLED=0 \
    go -C "$kafka_tests/franz" build -buildvcs=false -o "$work/franz" producer.go
must "the server starts" kafka_up
if ! on_sluice; then
    must "each client id has a quota" kafka_tool 0 ConfigCommand --alter --entity-type clients \
        --entity-default --add-config producer_byte_rate=1048576
fi
export COMPAT_NODE=$node COMPAT_CLASSPATH=${java[-1]}
program 400 "$python" "$repo/tests/registry/kafka_write_limits.py" "$@"
kafka_check_nodes
