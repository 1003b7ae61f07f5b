#!/bin/bash
# confluent-kafka, kafka-python and aiokafka commit, abort and fence transactions, and read them.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the clients are installed" kafka_python_ready
must "the server starts" kafka_up
program 60 "$python" "$kafka_tests/transactions.py" "$@"
kafka_check_nodes
