#!/bin/bash
# Every kind of writer chooses the partition that Kafka's clients choose, and writes tombstones.
# Arguments select parts of writers.py.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

on_sluice || { say "skipped: only Sluice has these writers"; exit 77; }
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB
must "Kafka's Python clients are installed" kafka_python_ready
must "three nodes and a worker start" kafka_up --workers 1 --set limits=off
program 300 "$python" "$kafka_tests/writers.py" "$@"
kafka_check_nodes
