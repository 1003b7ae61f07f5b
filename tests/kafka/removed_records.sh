#!/bin/bash
# Compaction and a size limit remove records while jobs are stuck. Each job counts them as expired,
# and SQL warns that it omits compacted records.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test runs Sluice's jobs"
    exit 77
fi
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || exit 1
export SLUICE_DUCKDB SLUICE_SECRET=secret
streams=(compacted limited)

run() { must "sluice $*" exits 0 "$sluice" "$@"; }
put() { # STREAM COUNT: records of more than 1 KiB that do not compress
    seq -f "{\"n\":%g,\"pad\":\"$(openssl rand -hex 2000)\"}" "$2" |
        "$sluice" put "$1" --key k >/dev/null 2>&1
}
has_records() { [ "$("$sluice" get "$1" 2>/dev/null | wc -l)" = "$2" ]; }
job_has() { "$sluice" -o json "$1" describe "$2" | jq -e "$3" >/dev/null; }
await_job() { must "$1 $2 has $3" until_ok 60 job_has "$@"; }
change_job() { run "$1" "$3" "$2"; }
each_job() { # COMMAND ARGUMENT
    for kind in delivery mapping query; do
        for stream in "${streams[@]}"; do "$1" $kind "$stream" "$2"; done
    done
}

must "the cluster starts" cluster_up "$dir" --workers 1 --set tls=off
# The destination fails until the directory of its file exists.
in_background "$work/receiver" python3 "$repo/tests/script/record_receiver.py" "$work/open/received"
must "the destination listens" until_ok 10 test -s "$work/receiver"
run connection create receiver --kind http --address "http://127.0.0.1:$(cat "$work/receiver")/"
run function create receiver --http receiver
run stream create results
for stream in "${streams[@]}"; do
    run stream create "$stream" --shards 1
    run stream columns "$stream" 'n BIGINT'
    run delivery create "$stream" --from "$stream" --to http --connection receiver --every 1s
    run mapping create "$stream" --from "$stream" --function receiver
    run query create "$stream" "INSERT INTO results SELECT n FROM $stream"
done
each_job await_job '.state == "running" and .records_behind == 0'
run stream delete results --force
for stream in "${streams[@]}"; do must "records are put" put "$stream" 10; done
each_job await_job '.state == "stuck"'

run stream update compacted --cleanup compact --min-compaction-lag 1s
run stream update limited --retention-size 1KiB
must "a later record is put" put limited 1
must "the size limit removes the others" until_ok 60 has_records limited 1
must "so does compaction" until_ok 60 has_records compacted 0
run stream update compacted --min-compaction-lag 1h
run sql 'SELECT count(*) FROM compacted'
check "SQL warns" says 'stream compacted is compacted'
run sql 'SELECT count(*) FROM limited'
check "but not for another stream" [ ! -s "$work/err" ]

# A pause makes the jobs drop the records that they hold in memory.
each_job change_job pause
each_job await_job '.state == "paused" and .records_expired == 10'
mkdir "$work/open"
run stream create results
must "a later record is put" put compacted 1
each_job change_job resume
each_job await_job '.records_in == 1 and .records_expired == 10'
for event in 'they were delivered' 'the function received them' 'the query read them'; do
    check "the log has the records that expired before $event" \
        [ "$(grep -c "10 records expired before $event" "$dir/node-1/worker.log")" = 2 ]
done
kafka_check_nodes
