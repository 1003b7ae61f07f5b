#!/bin/bash
# No value of a record stops a shard or leaves the prefix: it is kept, escaped reversibly, or the
# record counts as failed. The store rejects the keys that MinIO rejects.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "the store runs" strict_store_start
export STORE_S3=http://127.0.0.1:$store_port STORE_LOG=$work/requests
free_ports
single_start "$work/node"
must "a node runs" until_ok 20 single_ready
run() { must "$1 $2 $3" exits 0 env SLUICE_SECRET=secret "$sluice" "$@"; }
values() { /usr/bin/python3 "$stores/partition_values.py" "$@"; }

run stream create in --shards 1
values records | "$sluice" put in - >/dev/null 2>&1
run connection create store --kind s3 --address "$STORE_S3" --user me
run connection create transform --kind http --address "$STORE_S3/transform"
options=(--from in --every 1s --format lines)
run delivery create query "${options[@]}" --error-prefix query-failed/ \
    --to 's3://lake/query/!{partitionKeyFromQuery:v}/' --partition v=.v
run delivery create function "${options[@]}" --error-prefix function-failed/ \
    --to 's3://lake/function/!{partitionKeyFromLambda:v}/' --transform transform
"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' >"$work/worker.log" 2>&1 &
started_pids+=($!)

for name in query function; do
    until_ok 5 values check $name "$STORE_LOG" 2>/dev/null || true
    check "$name: every record is under its value or among the failures" \
        values check $name "$STORE_LOG"
done
stories partition_values
