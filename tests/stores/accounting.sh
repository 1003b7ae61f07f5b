#!/bin/bash
# Every destination gets the same hostile records, while workers and one of three nodes are killed.
# The counts must add up, and each record must be unchanged in the destination or whole in the
# dead letters. SEED selects the records; arguments select deliveries of accounting.py.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB
python=$("$stores/moto")/tools/bin/python # has Apache Arrow
must "PostgreSQL runs" postgres_start
must "three nodes start" cluster_up "$work/cluster" --workers 0 --set tls=off
run_driver() {
    "$python" -B "$stores/${ACCOUNTING_DRIVER:-accounting.py}" "$build" "$work" "$work/cluster" \
        "${SEED:-1}" "$@" 2>"$work/accounting.log" && return
    grep -v 'Connection refused' "$work/accounting.log" | tail -n 30
    return 1
}
check "every record is accounted for" run_driver "$@"
finish
