#!/bin/bash
# Tests that a delivery loses no record at its start, through a second connection, or at its end.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/with_worker.bash"
node_start --lanes 1
receiver_start

put() { seq -f "$2-%g" "$3" | limited "$sluice" put "$1" >/dev/null 2>&1; }
is_deleted() { ! "$sluice" delivery describe "$1"; }
is_active() { "$sluice" stream describe orders | grep -qi active; }
firehose() { aws_call "Firehose_20150804.$1" "$2"; }

# `latest` is the moment of creation, although the stream is split before a worker starts.
status "a stream" 0 "$sluice" stream create orders --shards 1
put orders before 10
status "a delivery from latest" 0 "$sluice" delivery create orders --from orders --to http \
    --start latest --every 1s
put orders parent 10
status "a split" 0 "$sluice" shard split orders 0
eventually "the split ends" is_active
put orders child 10

for name in kept forced; do
    status "a delivery for direct puts" 0 "$sluice" delivery create $name --to http --every 900s
    eventually "it accepts records" put ">$name" $name 5
done
status "a paused one" 0 "$sluice" delivery pause kept
SLUICE_SECRET=secret status "a second connection" 0 "$sluice" connection create other \
    --kind http --address "http://127.0.0.1:$(cat "$work/receiver")/other"

# Without a worker, a deletion waits, refuses further puts, and can be forced.
for name in kept forced; do
    same "Firehose deletes $name without an error" '' \
        "$(firehose DeleteDeliveryStream "{\"DeliveryStreamName\": \"$name\"}")"
done
is_waiting() { "$sluice" delivery describe "$1" | grep -q "written first, but no worker"; }
eventually "the deletion waits for a worker" is_waiting kept
same "a put is refused" ResourceInUseException "$(
    firehose PutRecord '{"DeliveryStreamName": "kept", "Record": {"Data": "bGF0ZQ=="}}' |
        jq -r .__type
)"
status "a forced deletion" 0 "$sluice" delivery delete forced --force
check_deleted() { eventually "$1 is deleted" is_deleted "$1"; }
check_deleted forced
same "the log counts the discarded records" 5 "$(
    sed -n 's/.*force-deleted.*delivery=forced.*records=//p' "$work/log" | jq -s add
)"

worker_start
check_deleted kept
same "its records were written first" 5 "$(grep -c '^kept-' "$work/received")"
eventually "the children's records arrive" has_lines received child- 10
same "so did the parent's" 10 "$(grep -c '^parent-' "$work/received")"
same "and no others" 25 "$(wc -l <"$work/received")"

# A delivery also keeps a connection that is newer than itself when a second one is created.
create_store() {
    SLUICE_SECRET=secret status "a store" 0 "$sluice" connection create "$1" --kind s3 --user key \
        --address "http://127.0.0.1:$(cat "$work/receiver")"
}
create_store first
status "a backup is added" 0 "$sluice" delivery update orders --backup s3://bucket/failed/
create_store second
status "its connection is in use" 1 "$sluice" connection delete first
told "by the delivery" delivery:orders
checked delivery_lifecycle
