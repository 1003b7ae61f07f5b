#!/bin/bash
# The Go client sarama, with every codec and with transactions, which kafka-go also reads.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

installed=$("$kafka_tests/install" go)
must "the server starts" kafka_up
check "consumers read what sarama wrote" exits 0 "$installed/sarama"
kafka_check_nodes
