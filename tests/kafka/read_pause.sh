#!/bin/bash
# On-demand streams keep their partitions while Kafka clients use them, and their advice works.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the Python clients are installed" kafka_python_ready
must "three nodes start" kafka_up --set lanes=1 --set shard-records-per-s=10 --set time-scale=30
program 400 "$python" "$kafka_tests/read_pause.py"
kafka_check_nodes
