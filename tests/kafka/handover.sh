#!/bin/bash
# M1: two sites of three nodes hand 100 shards over and back through SeaweedFS, under load, with the
# commands of deploy/manual/operations/standby.md. Prints the pauses.
here=$(dirname "${BASH_SOURCE[0]}")
seaweedfs=$("$here/../stores/seaweedfs") || { echo "$seaweedfs" && exit 77; }
"$here/install" python >/dev/null || exit 1
network=own
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"
. "$repo/tests/stores/seaweedfs.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || exit 1
export SLUICE_DUCKDB PATH=$build:$PATH AWS_EC2_METADATA_DISABLED=true
url=s3://bucket/production
cd "$work" || exit 1
echo 'correct horse battery staple' >passphrase.txt
echo 'another long passphrase' >wrong.txt
awk '/^```sh$/ { file = "block-" ++n; next } /^```/ { file = "" } file != "" { print >file }' \
    "$repo/deploy/manual/operations/standby.md"

# guide STATUS PATTERN [SED-COMMAND]: runs the guide's block that matches.
guide() {
    sed -e "s|s3://my-bucket/production|$url|" -e "${3:-}" "$(grep -lE -- "$2" block-*)" >run.sh &&
        exits "$1" bash -e run.sh
}

use_site() {
    dir=$work/$1
    set -a
    . "$dir.endpoints"
    set +a
}

start_site() {
    dir=$work/$1
    free_ports
    kafka_up --port "$ports_base" --workers 1 --set lanes=1 &&
        exits 0 env SLUICE_SECRET="$STORE_SECRET" sluice connection create bucket --kind s3 \
            --address "$STORE_S3" --user "$STORE_KEY"
}

start_load() { in_background load.log "$python" "$kafka_tests/handover.py" load "$1"; }
stop_load() { kill "$background_pid" && { wait "$background_pid" || true; }; }
has_load() { [ "$(grep -c "^commit $1 " acknowledged)" -ge 20 ] && has_all_partitions "$1"; }
has_all_partitions() {
    [ "$(grep "^put $1 " acknowledged | cut -d' ' -f4,5 | sort -u | wc -l)" = 94 ]
}
has_results() { sluice get copies | grep "\"site\":\"$1\"" >/dev/null; }
is_compacted() { [ "$(read_topic prices -p 0 -c 1 -f %o)" -gt 0 ]; }
store_has() { sluice -o json store describe | jq -e "$1" >/dev/null; }

hand_over() { # FROM TO
    must "the standby starts" start_site "$2"
    must "the load runs" until_ok 30 has_load "$1"
    must "the standby is ready" guide 0 max-age
    use_site "$1"
    until_pause_s=1 must "the query runs" until_ok 30 has_results "$1"
    until_pause_s=1 must "and compaction" until_ok 30 is_compacted
    local began_ms handed_ms
    began_ms=$(now_ms)
    must "site $1 hands over" guide 0 'hand-over$'
    handed_ms=$(now_ms)
    cat err out
    stop_load
    use_site "$2"
    must "site $2 restores" guide 0 resume-jobs
    start_load "$2"
    say "hand-over took $((handed_ms - began_ms)) ms, and restore $(($(now_ms) - handed_ms)) ms"
    check "and keeps the offsets" says 'all offsets continue$'
    check "and the interval" store_has '.backup.interval_s == 10 and .handover == "none"'
    must "the load continues" until_ok 30 has_load "$2"
    use_site "$1"
    check "the handover cannot be canceled" guide 1 cancel
    check "the old site refuses puts" exits 1 sluice put orders --timeout 2 <(echo late)
    check "with the reason" says 'was handed over'
    check "and a metric" grep -q '^sluice_handover_phase.* 3$' \
        <(curl -s "${ADMIN_ENDPOINTS%%,*}/metrics")
    kafka_check_nodes
    must "it stops" exits 0 "$cluster" down --dir "$dir"
    use_site "$2"
}

must "the clients are installed" kafka_python_ready
must "SeaweedFS runs" seaweedfs_start "$seaweedfs"
must "the first site starts" start_site east
must "the backup starts" \
    exits 0 sluice store set $url --connection bucket --passphrase-file passphrase.txt
must "with a short interval" guide 0 backup-interval
check "which has a limit" guide 2 backup-interval s/10s/9s/
for stream in orders:90 transfers:4 events:2 copies:2; do
    must "stream $stream is created" \
        exits 0 sluice stream create "${stream%:*}" --distribution kafka --shards "${stream#*:}"
done
must "and a compacted one" exits 0 sluice stream create prices --distribution kafka --shards 2 \
    --cleanup compact --min-compaction-lag 0s --max-compaction-lag 1s
must "events have columns" exits 0 sluice stream columns events 'site VARCHAR, number BIGINT'
must "a query copies them" \
    exits 0 sluice query create copies 'INSERT INTO copies SELECT site, number FROM events'
check "a cluster in use is no standby" guide 1 max-age
check "and the check reports that" says 'only be restored into a new cluster'
check "canceling nothing is harmless" guide 0 cancel

touch acknowledged
start_load east
hand_over east west
hand_over west east-again
stop_load
program 60 "$python" "$kafka_tests/handover.py" verify
kafka_check_nodes

must "the last site is lost" exits 0 "$cluster" down --dir "$dir"
must "a standby starts" start_site west-again
sleep 1
check "its check notices the old backup" guide 1 max-age s/1m/1s/
check "and reports that" says 'exceeds --max-age'
check "and a wrong passphrase" guide 1 max-age s/passphrase.txt/wrong.txt/
check "it never restores" guide 2 max-age s/--dry-run//
check "a failover would jump" guide 0 max-age s/1m/1h/
check "and has advice for Spark" says maxOffsetsPerTrigger
