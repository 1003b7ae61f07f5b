#!/bin/bash
# Applications of Kinesis Data Analytics for SQL produce the results in AWS's documentation, even
# when other workers take over their partitions.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || { say "FAIL: DuckDB's library cannot be had"; exit 1; }
export SLUICE_DUCKDB
check "applications" exits 0 "$build/stores/kinesis" "$stores/kinesis.txt"
