#!/bin/bash
# A query catches up across a split and a merge. The closed shards' logs have entries from after
# their end, which must not make the records of their children late.
# shellcheck source=tests/integration/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || exit 1
export SLUICE_DUCKDB
must "ports are free" free_ports
must "three nodes start" cluster_up "$work/cluster" --nodes 3 --workers 0 --port "$ports_base"
for stream in orders counts; do
    must "stream $stream is created" exits 0 "$sluice" stream create "$stream" --shards 1
done
must "orders has columns" exits 0 "$sluice" stream columns orders 'id BIGINT'
must "a query counts" exits 0 "$sluice" query create counts --partitions 2 \
    'INSERT INTO counts SELECT count(*) AS n FROM tumble(orders, INTERVAL 1 SECOND)
     GROUP BY window_start'

put_orders() { must "records are put" exits 0 "$sluice" put orders <(seq -f '{"id":%g}' 100); }
is_active() { [ "$("$sluice" -o json stream describe orders | jq -r .status)" = ACTIVE ]; }
put_orders
must "the shard splits" exits 0 "$sluice" shard split orders 0
must "the split ends" until_ok 10 is_active
put_orders
must "the children merge" exits 0 "$sluice" shard merge orders 1 2
must "the merge ends" until_ok 10 is_active
put_orders
sleep 2 # so that the next entry comes after the end of every window
must "the settings change" exits 0 "$sluice" stream update orders --retention 48h
must "the change ends" until_ok 10 is_active

"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --ca "$SLUICE_CA" --metrics '' \
    >"$work/worker.log" 2>&1 &
started_pids+=("$!")
count() { "$sluice" get counts | jq -s 'map(.n) | add'; }
check "every record is counted" until_prints 10 300 count
