#!/bin/bash
# The CLI, SQL and jobs while Kafka transactions are open or abort (X7).
# Arguments select parts of transaction_readers.py.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

on_sluice || { say "skipped: only Sluice has these clients"; exit 77; }
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB
must "Kafka's Python clients are installed" kafka_python_ready
must "three nodes and a worker start" kafka_up --workers 1 --set limits=off
program 300 "$python" "$kafka_tests/transaction_readers.py" "$@"
kafka_check_nodes
