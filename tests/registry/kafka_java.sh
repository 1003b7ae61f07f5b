#!/bin/bash
# Kafka's Java client, with both group protocols.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "Kafka is installed" kafka_java_ready
must "the server starts" kafka_up
for protocol in classic consumer; do
    program 60 "${java[@]}" Clients "$protocol"
done
kafka_check_nodes
