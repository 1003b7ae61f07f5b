#!/bin/bash
# The Go client sarama, with every codec.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

installed=$("$kafka_tests/install" go)
must "the server starts" kafka_up
check "a group reads what sarama wrote" exits 0 "$installed/sarama"
kafka_check_nodes
