#!/bin/bash
# After a restore of the cluster, a query stops if its targets are ahead of what it has read, and
# its advice continues it. A query that the restore leaves exact keeps running.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB

cd "$work" || exit 1
mkdir store
url=file://$work/store/production
new_cluster() { # NAME NODES
    dir=$work/$1
    free_ports
    cluster_up "$dir" --nodes "$2" --workers 0 --port "$ports_base" --set time-scale=60 \
        --set "store-directory=$work/store"
}
start_worker() {
    "$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --ca "$SLUICE_CA" --metrics '' \
        >>worker.log 2>&1 &
    worker_pid=$!
    started_pids+=("$worker_pid")
}
lose_cluster() {
    kill -KILL "$worker_pid"
    wait "$worker_pid" 2>/dev/null || true
    "$cluster" down --dir "$dir" >/dev/null
}
restore() {
    "$sluice" cluster restore "$url" --passphrase-file passphrase --force --resume-jobs "$@"
}
is_backed_up() { [ "$("$sluice" -o json store describe | jq .backup.recovery_ms)" -gt "$1" ]; }
has_two_points() { # a round may have begun before this time
    "$sluice" -o json store points --since "$1" | jq -e 'length > 1' >/dev/null
}
add() { echo "{\"k\":\"$2\"}" | "$sluice" put "$1"; }
read_view() { "$sluice" sql --format json "FROM $1 ORDER BY ALL" | jq -r 'join(":")' | xargs; }
read_reason() { "$sluice" -o json query describe "$1" | jq -r .reason; }
is_stopped() {
    "$sluice" -o json query describe "$1" |
        jq -e '.state == "stuck" and (.reason | test("a restore has lost"))' >/dev/null
}
follow() { # QUERY VERB
    local advice
    read -ra advice < <(read_reason "$1" | grep -o "sluice query $2 [^']*")
    exits 0 "$sluice" "${advice[@]:1}"
}
create_view() { exits 0 "$sluice" sql "CREATE MATERIALIZED VIEW $1 AS $2"; }
stages() { echo "SELECT n, count(*) c FROM (SELECT k, count(*) n FROM $1 GROUP BY k) GROUP BY n"; }

echo 'correct horse battery staple' >passphrase
must "three nodes start" new_cluster old 3
must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file passphrase
for stream in quiet orders unsaved changes; do
    must "stream $stream is created" exits 0 "$sluice" stream create $stream
    must "and has columns" exits 0 "$sluice" stream columns $stream 'k VARCHAR'
done
must "a stream is not backed up" exits 0 "$sluice" store exclude unsaved
must "a stream has one replica" exits 0 "$sluice" stream create single --replicas 1
must "a view with two stages" create_view exact "$(stages quiet)"
must "another one" create_view staged "$(stages orders)"
must "a view of the excluded stream" create_view keys 'SELECT k, count(*) n FROM unsaved GROUP BY k'
must "a query without state" exits 0 "$sluice" query create copy \
    'INSERT INTO changes SELECT k FROM unsaved'
start_worker
for stream in quiet orders unsaved; do
    must "$stream has a record" add $stream a
done
must "the first view counts it" until_prints 60 1:1 read_view exact
must "the second too" until_prints 60 1:1 read_view staged
must "and the third" until_prints 60 a:1 read_view keys
must "the backup passes that" until_ok 30 is_backed_up "$(now_ms)"

# Rounds that lack a shard save the sources and tables, but not the queries' own streams.
node=$("$sluice" -o json shard list single | jq '.[0].leader')
kill -KILL "$(node_pid "$dir" "$node")"
must "a later order" add orders a
must "a later key" add unsaved b
must "the second view changes" until_prints 90 2:1 read_view staged
must "and the third" until_prints 60 'a:1 b:1' read_view keys
must "incomplete rounds save that" until_ok 60 has_two_points "$(now_ms)"
lose_cluster

must "a new cluster starts" new_cluster new 1
must "the restore" exits 0 restore --partial-transactions
start_worker
must "a record for the view that is in agreement" add quiet a
check "that view continues" until_prints 60 2:1 read_view exact
check "without a warning" until_prints 10 '' read_reason exact
check "a view whose table is ahead of its state stops" until_ok 30 is_stopped staged
check "so does a view that is ahead of its source" until_ok 30 is_stopped keys
check "and a query whose target is" until_ok 30 is_stopped copy

must "the advice to compute the view again" follow staged resync
check "each order counts once" until_prints 60 2:1 read_view staged
must "a record in the restored stream" add unsaved c
must "the other view is computed again" follow keys resync
has_new_row() { read_view keys | grep -q c:1; }
must "it has the new record" until_ok 60 has_new_row
check "and no row of a lost one" until_prints 1 c:1 read_view keys
check "the stopped query has written nothing" test "$("$sluice" get changes | wc -l)" = 2
must "the advice to accept its results" follow copy acknowledge
count_changes() { "$sluice" get changes | wc -l; }
check "it continues" until_prints 60 3 count_changes
check "without a warning" until_prints 10 '' read_reason copy

must "the backup passes that" until_ok 60 is_backed_up "$(now_ms)"
lose_cluster
must "a third cluster starts" new_cluster third 1
must "the second restore" exits 0 restore
start_worker
check "the acknowledgement does not cover a new loss" until_ok 30 is_stopped copy
must "a third order" add orders a
check "the repaired view continues" until_prints 60 3:1 read_view staged
finish
