#!/bin/bash
# Real clients read a compacted topic on three nodes, while one after the other is killed.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test kills Sluice's nodes"
    exit 77
fi
must "the clients are installed" kafka_python_ready
must "the cluster starts" kafka_up
program 120 "$python" "$kafka_tests/compaction.py"
kafka_check_nodes
