#!/bin/bash
# After a restore of the cluster, a materialized view is still one object, and continues. It reports
# a restore of its source, and its table is restored only under another name.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB

cd "$work" || exit 1
mkdir store
url=file://$work/store/production
start_node() {
    free_ports
    single_start "$work/$1" --store-directory "$work/store" --time-scale 60 --data data
    until_ok 20 single_ready
}
start_worker() {
    "$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' >>worker.log 2>&1 &
    worker_pid=$!
    started_pids+=("$worker_pid")
}
is_backed_up() { [ "$("$sluice" -o json store describe | jq .backup.recovery_ms)" -gt "$1" ]; }
add_order() { echo '{"n":1}' | "$sluice" put orders; }
read_total() { "$sluice" sql --format json 'FROM total'; }
read_double() { "$sluice" sql --format json 'FROM doubled' 2>&1; }

echo 'correct horse battery staple' >passphrase
must "a node runs" start_node old
must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file passphrase
must "a stream is created" exits 0 "$sluice" stream create orders
must "it has a record" add_order
must "a view" exits 0 "$sluice" sql 'CREATE MATERIALIZED VIEW total AS SELECT sum(n) n FROM orders'
must "a view of it" exits 0 "$sluice" sql \
    'CREATE MATERIALIZED VIEW doubled AS SELECT 2 * sum(n) n FROM total'
start_worker
must "the view has a row" until_prints 30 '{"n":1}' read_total
must "another record" add_order
must "the row changes" until_prints 30 '{"n":2}' read_total
kill -TERM "$worker_pid"
must "the worker stops" ends_with 0 20 "$worker_pid"
must "the backup passes that" until_ok 30 is_backed_up "$(now_ms)"
kill -TERM "$single_pid"
must "the node stops" ends_with 0 10 "$single_pid"

must "a new node runs" start_node new
must "the restore" exits 0 "$sluice" cluster restore "$url" --passphrase-file passphrase --force
check "the table has only its current row" until_prints 10 '{"n":2}' read_total
must "the view resumes" exits 0 "$sluice" query resume total
must "so does its reader" exits 0 "$sluice" query resume doubled
start_worker
check "the restored rows become complete" until_prints 30 '{"n":4}' read_double
must "a third record" add_order
check "the view continues" until_prints 30 '{"n":3}' read_total
check "the view of it too, without a warning" until_prints 30 '{"n":6}' read_double
must "that one is dropped" exits 0 "$sluice" query delete doubled
must "the view pauses" exits 0 "$sluice" query pause total
must "a fourth record" add_order
must "the view starts over" exits 0 "$sluice" query resume total --start oldest --yes
check "and counts each record once" until_prints 30 '{"n":4}' read_total

add_row() { echo '{"n":9}' | "$sluice" put total; }
read_reason() { "$sluice" -o json query describe total | jq -r .reason; }
warns_of_restore() { read_reason | grep -q "restored to an earlier time.*query resync total --force"; }
restore_stream() { "$sluice" cluster restore "$url" --at "$point" --stream "$@"; }
check "only the view writes its table" exits 1 add_row
check "the cluster's restore is no reason for a warning" until_prints 10 '' read_reason
point=$("$sluice" store point)
must "a fifth record" add_order
must "the view counts it" until_prints 30 '{"n":5}' read_total
check "the table is not replaced" exits 1 restore_stream total --replace --yes
check "the refusal has advice" says "materialized view.*--as NAME"
check "it can be copied" exits 0 restore_stream total --as earlier
check "the copy has the earlier row" until_prints 10 '{"n":4}' "$sluice" sql --format json 'FROM earlier'
check "the copy can be deleted alone" exits 0 "$sluice" stream delete earlier
must "the source is deleted" exits 0 "$sluice" stream delete orders --force
must "and restored whole" exits 0 "$sluice" cluster restore "$url" --stream orders
check "that is no reason for a warning" until_prints 60 '' read_reason
must "the source is replaced" exits 0 restore_stream orders --replace --yes
check "the view stops" until_ok 30 warns_of_restore
must "the advice is followed" exits 0 "$sluice" query resync total --force
check "the discarded record no longer counts" until_prints 30 '{"n":4}' read_total
check "the warning ends" until_prints 30 '' read_reason

mkdir files
must "a backup file" exits 0 "$sluice" cluster backup files --passphrase-file passphrase
kill -TERM "$worker_pid" "$single_pid"
must "the second node stops" ends_with 0 20 "$single_pid"
must "a third node runs" start_node third
must "the file is restored" exits 0 "$sluice" cluster restore files --passphrase-file passphrase
check "the table still belongs to its query" exits 1 add_row
must "the restored view resumes" exits 0 "$sluice" query resume total
start_worker
must "a record in the new stream" add_order
check "the view starts empty" until_prints 30 '{"n":1}' read_total
check "without a warning" until_prints 10 '' read_reason
must "the query is deleted" exits 0 "$sluice" query delete total
check "and so is its table" exits 1 "$sluice" stream describe total
finish
