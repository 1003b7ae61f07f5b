#!/bin/bash
# The Java consumer reads 1,000 partitions with fetch sessions, also after the loss of a node.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "the Java client is installed" kafka_java_ready
KAFKA_SERVER=sluice must "three nodes start" kafka_up
must "a stream" exits 0 "$sluice" stream create wide --shards 1000
program 120 "${java[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=error Sessions \
    "$(node_pid "$dir" 1)" "$(node_pid "$dir" 2)" "$(node_pid "$dir" 3)"
must "the killed node restarts" "$cluster" start 1 --dir "$dir"
kafka_check_nodes
