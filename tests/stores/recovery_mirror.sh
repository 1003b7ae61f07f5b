#!/bin/bash
# A restore of the cluster does not set PostgreSQL back. A mirror whose table has changes that the
# backup lacks stops, and its advice repairs it. Other mirrors continue.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

cd "$work" || exit 1
mkdir store
url=file://$work/store/production
start_cluster() {
    free_ports
    # launcher: a second, empty node must replace the first for the restore
    single_start "$work/$1" --store-directory "$work/store" --data data \
        --kafka "127.0.0.1:$((ports_base + 3))"
    until_ok 20 single_ready || return 1
    "$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' >>worker.log 2>&1 &
    worker_pid=$!
    started_pids+=("$worker_pid")
}
sql() { psql "postgresql://postgres@$STORE_POSTGRES" -qAtc "$1"; }
read_ids() { sql "SELECT string_agg(id::text, ' ' ORDER BY id) FROM $1"; }
put_row() { echo "{\"id\":$2}" | "$sluice" put "$1" --key "$2"; }
read_status() { "$sluice" -o json delivery describe "$1" | jq -r ".$2"; }
count_unstable() { "$sluice" -o json stream describe "$1" | jq '.delays[0].records'; }
create_delivery() {
    "$sluice" delivery create "$1" --from "$1" --to "postgres:$1" --every 1s --mode mirror
}
create_mirror() {
    sql "CREATE TABLE $1 (id bigint PRIMARY KEY)" &&
        "$sluice" stream create "$1" --shards 1 --cleanup "$2" && create_delivery "$1"
}
continuing=(same lagging)
stopping=(ahead was_empty resharded emptied replaced aborted)

echo 'correct horse battery staple' >passphrase
must "PostgreSQL starts" postgres_start
must "a cluster runs" start_cluster old
must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file passphrase
must "a connection" exits 0 env SLUICE_SECRET="$PGPASSWORD" "$sluice" connection create db \
    --kind postgres --address "$STORE_POSTGRES" --user postgres
for name in same lagging ahead was_empty emptied replaced aborted; do
    must "the mirror $name" create_mirror "$name" compact
done
must "a mirror whose records expire" create_mirror resharded delete
declare -A force=([resharded]=yes)
for name in same lagging ahead emptied replaced aborted; do
    must "a row for $name" put_row "$name" 1
    must "$name has it" until_prints 30 1 read_ids "$name"
done
must "a mirror pauses" exits 0 "$sluice" delivery pause lagging
must "it has paused" until_prints 30 paused read_status lagging state
must "a row that it writes after the point" put_row lagging 2
mkfifo unfinished
kcat -b "127.0.0.1:$((ports_base + 3))" -P -t aborted -K '|' -X transactional.id=open \
    -X transaction.timeout.ms=600000 <unfinished >kcat.log 2>&1 &
started_pids+=($!)
exec 3>unfinished
printf '2|{"id":2}\n2|{"id":2}%5000s' '' >&3 # kcat reads its input in blocks
must "a transaction is open" until_prints 30 1 count_unstable aborted

point=$("$sluice" store point)
exec 3>&-
must "the paused mirror resumes" exits 0 "$sluice" delivery resume lagging
must "a row after the point" put_row ahead 2
must "and a first one" put_row was_empty 2
must "a shard that the backup lacks" exits 0 "$sluice" stream update resharded --shards 2
must "a row in that" put_row resharded 2
must "a stream is emptied" exits 0 "$sluice" stream trim emptied --all --compacted --force
must "and its table" exits 0 "$sluice" delivery resync emptied
must "a mirror is deleted" exits 0 "$sluice" delivery delete replaced --force
must "another takes its name" until_ok 30 create_delivery replaced
must "a row for that" put_row replaced 2
for name in lagging ahead replaced aborted; do
    must "$name has both rows" until_prints 30 '1 2' read_ids "$name"
done
for name in was_empty resharded; do
    must "$name has its row" until_prints 30 2 read_ids "$name"
done
must "emptied has none" until_prints 30 '' read_ids emptied
kill -TERM "$worker_pid"
must "the worker stops" ends_with 0 20 "$worker_pid"
kill -TERM "$single_pid"
must "the node stops" ends_with 0 10 "$single_pid"

must "a new cluster runs" start_cluster new
must "the restore" exits 0 "$sluice" cluster restore "$url" --passphrase-file passphrase --force \
    --at "$point"
for name in "${continuing[@]}" "${stopping[@]}"; do
    must "$name resumes" exits 0 "$sluice" delivery resume "$name"
    [ "$name" = was_empty ] || must "a new row for $name" put_row "$name" 3
done
check "a mirror that agrees continues" until_prints 30 '1 3' read_ids same
check "so does one that was ahead of its checkpoint" until_prints 30 '1 2 3' read_ids lagging
for name in "${stopping[@]}"; do
    must "$name stops" until_prints 60 stuck read_status "$name" state
    check "with advice" exits 0 read_status "$name" reason
    advice="sluice delivery resync $name${force[$name]:+ --force}"
    check "which is to resynchronize" says "restored.*run '$advice'$"
done
check "a stopped mirror writes nothing" until_prints 1 '1 2' read_ids ahead
must "a new row for the idle mirror" put_row was_empty 3
for name in "${stopping[@]}"; do
    must "$name follows the advice" exits 0 "$sluice" delivery resync "$name" ${force[$name]:+--force}
done
for name in ahead emptied replaced aborted; do
    check "$name equals its stream" until_prints 30 '1 3' read_ids "$name"
done
for name in was_empty resharded; do
    check "$name equals its stream" until_prints 30 3 read_ids "$name"
done
for name in "${continuing[@]}" "${stopping[@]}"; do
    check "$name runs" until_prints 10 running read_status "$name" state
done
finish
