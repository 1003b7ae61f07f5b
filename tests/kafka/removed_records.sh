#!/bin/bash
# Compaction and a size limit remove records while jobs are stuck. Each job gets the live records,
# and counts the others as absent or expired. A query replays a batch that has lost records.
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

run stream update compacted --yes --cleanup compact --min-compaction-lag 1s
run stream update limited --yes --retention-size 1KiB
must "a later record is put" put limited 1
must "the size limit removes the others" until_ok 60 has_records limited 1
must "compaction keeps the newest" until_ok 60 has_records compacted 1

# A pause makes the jobs drop the records that they hold in memory.
each_job change_job pause
for kind in delivery mapping query; do
    await_job $kind limited '.state == "paused" and .records_expired == 10'
    await_job $kind compacted '.state == "paused" and .records_behind == 1'
done
mkdir "$work/open"
run stream create results
each_job change_job resume
for kind in delivery mapping query; do
    await_job $kind limited '.records_in == 1 and .records_expired == 10 and .records_absent == 0'
    await_job $kind compacted '.records_in == 1 and .records_expired == 0 and .records_absent == 9'
done
for event in 'they were delivered' 'the function received them' 'the query read them'; do
    check "the log has the records that expired before $event, and no compacted ones" \
        [ "$(grep -c "records expired before $event" "$dir/node-1/worker.log")" = 1 ]
done

# The query writes a batch to `copies` and to its partitions, but cannot finish it without `late`.
put_users() { # VERSION ID...
    for id in "${@:2}"; do echo "{\"id\":$id,\"v\":$1}"; done |
        "$sluice" put users --key-regex '[0-9]+' >/dev/null 2>&1
}
rows() { jq -r '"\(.id).\(.v)"' | sort | xargs; }
has_rows() { [ "$("$sluice" get "$1" 2>/dev/null | rows)" = "$2" ]; }
has_total() { [ "$("$sluice" get total 2>/dev/null | tail -1)" = "$1" ]; }
for stream in users copies late total; do run stream create $stream --shards 1; done
run stream columns users 'id BIGINT, v BIGINT'
run query create replay --start oldest 'INSERT INTO copies SELECT id, v FROM users;
    INSERT INTO late SELECT id, v FROM users;
    INSERT INTO total SELECT count(*) AS n, sum(v) AS v FROM latest(users)'
await_job query replay '.state == "running" and .records_behind == 0'
run stream delete late --force
must "records are put" put_users 1 1 2 3 4 5 6
await_job query replay '.state == "stuck"'
run query pause replay
await_job query replay '.state == "paused"'
run shard split users 0
run shard merge users 1 2 # compaction compares keys only within a partition
must "the first, a middle and the last record are superseded" put_users 2 1 3 6
run stream update users --yes --cleanup compact --min-compaction-lag 1s --max-compaction-lag 2s
live='1.2 2.1 3.2 4.1 5.1 6.2'
must "compaction removes them" until_ok 60 has_rows users "$live"
check "the first attempt has reached one target" has_rows copies '1.1 2.1 3.1 4.1 5.1 6.1'
run stream create late --shards 1
run query resume replay
await_job query replay '.records_in == 6 and .records_absent == 3 and .records_expired == 0'
check "the blocked target gets the live records" has_rows late "$live"
check "the other gets each record once" has_rows copies '1.1 1.2 2.1 3.1 3.2 4.1 5.1 6.1 6.2'
check "the total has each key once" until_ok 60 has_total '{"n":6,"v":9}'

run stream update copies --yes --cleanup compact --min-compaction-lag 1s --max-compaction-lag 2s
must "a stream without columns is compacted" until_ok 60 has_rows copies "$live"
run sql --format csv 'SELECT count(*), sum(v) FROM copies'
check "SQL infers them, and counts the live records" says '^6,9\b'
check "without a warning" [ ! -s "$work/err" ]
kafka_check_nodes
