#!/bin/bash
# A restore of the cluster does not set PostgreSQL back. A mirror's table may have records that the
# backup lacks, so it stops, and its advice repairs it.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

cd "$work" || exit 1
mkdir store
url=file://$work/store/production
start_cluster() {
    free_ports
    # launcher: a second, empty node must replace the first for the restore
    single_start "$work/$1" --store-directory "$work/store" --data data
    until_ok 20 single_ready || return 1
    "$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' >>worker.log 2>&1 &
    worker_pid=$!
    started_pids+=("$worker_pid")
}
sql() { psql "postgresql://postgres@$STORE_POSTGRES" -qAtc "$1"; }
read_ids() { sql "SELECT string_agg(id::text, ' ' ORDER BY id) FROM $1"; }
put_row() { echo "{\"id\":$2}" | "$sluice" put "$1" --key "$2"; }
read_status() { "$sluice" -o json delivery describe "$1" | jq -r ".$2"; }
create_mirror() {
    sql "CREATE TABLE $1 (id bigint PRIMARY KEY)" &&
        "$sluice" stream create "$1" --shards 1 --cleanup "$2" &&
        "$sluice" delivery create "$1" --from "$1" --to "postgres:$1" --every 1s --mode mirror
}
mirrors=(same ahead was_empty resharded)

echo 'correct horse battery staple' >passphrase
must "PostgreSQL starts" postgres_start
must "a cluster runs" start_cluster old
must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file passphrase
must "a connection" exits 0 env SLUICE_SECRET="$PGPASSWORD" "$sluice" connection create db \
    --kind postgres --address "$STORE_POSTGRES" --user postgres
for name in same ahead was_empty; do
    must "the mirror $name" create_mirror "$name" compact
done
must "a mirror whose records expire" create_mirror resharded delete
declare -A force=([resharded]=yes)
for name in same ahead; do
    must "a row for $name" put_row "$name" 1
    must "$name has it" until_prints 30 1 read_ids "$name"
done
point=$("$sluice" store point)
must "a row after the point" put_row ahead 2
must "and a first one" put_row was_empty 2
must "a shard that the backup lacks" exits 0 "$sluice" stream update resharded --shards 2
must "a row in that" put_row resharded 2
must "its table has it" until_prints 30 2 read_ids resharded
must "the first table has its row" until_prints 30 '1 2' read_ids ahead
must "so does the second" until_prints 30 2 read_ids was_empty
kill -TERM "$worker_pid"
must "the worker stops" ends_with 0 20 "$worker_pid"
kill -TERM "$single_pid"
must "the node stops" ends_with 0 10 "$single_pid"

must "a new cluster runs" start_cluster new
must "the restore" exits 0 "$sluice" cluster restore "$url" --passphrase-file passphrase --force \
    --at "$point"
for name in "${mirrors[@]}"; do
    must "$name resumes" exits 0 "$sluice" delivery resume "$name"
    must "a new row for $name" put_row "$name" 3
done
for name in "${mirrors[@]}"; do
    must "$name stops" until_prints 60 stuck read_status "$name" state
    check "with advice" exits 0 read_status "$name" reason
    advice="sluice delivery resync $name${force[$name]:+ --force}"
    check "which is to resynchronize" says "restored.*run '$advice'$"
    check "or to keep the rows" says "'sluice app reset delivery:$name --start oldest' keeps"
done
check "a stopped mirror writes nothing" until_prints 1 '1 2' read_ids ahead
for name in ahead was_empty resharded; do
    must "$name follows the advice" exits 0 "$sluice" delivery resync "$name" ${force[$name]:+--force}
done
must "a row of another writer" sql "INSERT INTO same VALUES (9)"
must "the other one keeps its rows" exits 0 "$sluice" app reset delivery:same --start oldest
check "the lost row is deleted" until_prints 30 '1 3' read_ids ahead
check "in the second table" until_prints 30 3 read_ids was_empty
check "and in the third" until_prints 30 3 read_ids resharded
check "the other mirror has continued" until_prints 30 '1 3 9' read_ids same
for name in "${mirrors[@]}"; do
    check "$name runs" until_prints 10 running read_status "$name" state
done
finish
