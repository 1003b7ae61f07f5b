#!/bin/bash
# confluent-kafka, kafka-python and aiokafka read each other's records, and administer topics.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the clients are installed" kafka_python_ready
must "the server starts" kafka_up
program 60 "$python" -W ignore::DeprecationWarning "$kafka_tests/topic_admin.py"
program 60 "$python" "$kafka_tests/python_clients.py"
kafka_check_nodes
