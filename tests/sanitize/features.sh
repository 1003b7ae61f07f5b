#!/bin/bash
# Runs the Kafka front, a consumer group, compaction, tiering and a worker's delivery on three
# sanitized nodes with TLS. No sanitizer may report anything, not even a leak at an orderly stop.
# Usage: SLUICE_BUILD=build-asan features.sh
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

kafka() { timeout 300 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" "${kcat_admin[@]}" -q "$@"; }
produce() { kafka -P -K : -X enable.idempotence=true -z lz4 -t "$1" -l "$2"; } # TOPIC FILE
reads() { kafka -e -f '%k:%s\n' "${@:2}" >"$work/read" && same_lines "$1" "$work/read"; }
reports() { "$sluice" -o json "${@:2}" | jq -e "$1" >/dev/null; } # CONDITION COMMAND...
is_delivered() { cmp -s <(cut -d : -f 2 "$work/events" | sort) <(sort -u "$work/received"); }
is_clean() { ! grep -E -A 40 'Sanitizer|runtime error' "$1"; }

mkdir "$work/store"
: >"$work/received"
must "three nodes and a worker start" kafka_up_secure --workers 1 --timeout 300 --set lanes=2 \
    --set limits=off --set time-scale=3600 --set "store-directory=$work/store" \
    --set store-extent=1MiB --set segment-first=1MiB --set segment-max=1MiB
worker=$(cat "$dir/node-1/worker.pid")
in_background "$work/port" python3 "$repo/tests/script/record_receiver.py" "$work/received"
must "the destination listens" until_ok 10 test -s "$work/port"
SLUICE_SECRET=secret must "a connection" exits 0 "$sluice" connection create receiver \
    --kind http --address "http://127.0.0.1:$(cat "$work/port")/"
must "a store" exits 0 "$sluice" store set "file://$work/store/cluster" --local-hours 1
must "a stream" exits 0 "$sluice" stream create events --shards 2 --retention 365d
must "a compacted stream" exits 0 "$sluice" stream create table --shards 2 --cleanup compact \
    --min-compaction-lag 0s --max-compaction-lag 1s
must "a delivery" exits 0 "$sluice" delivery create copy --from events --to http --every 1s

awk 'BEGIN { for (i = 0; i < 3000; i++) printf "%d:%0" (1 + i % 900) "d\n", i % 100, i }' \
    >"$work/events"
tail -n 100 "$work/events" >"$work/newest"
must "Kafka writes the stream" produce events "$work/events"
must "and the compacted stream" produce table "$work/events"
group=(-G readers -X auto.offset.reset=earliest events)
check "a group reads every record" reads "$work/events" "${group[@]}"
check "and resumes after them" reads /dev/null "${group[@]}"
check "the worker delivers every record" until_ok 30 is_delivered
check "compaction finishes" until_ok 30 \
    reports '.records == 100 and .compaction.records == 100' stream describe table
check "and keeps the newest values" reads "$work/newest" -C -t table
check "the records leave the disks" until_ok 30 reports \
    '.streams[] | select(.name == "events") | .local_bytes == 0 and .stored_bytes > 0' \
    store describe
check "Kafka reads them from the store" reads "$work/events" -C -t events

check "the worker still runs" kill -0 "$worker"
kafka_check_nodes
for node in 1 2 3; do
    must "node $node stops" "$cluster" stop "$node" --dir "$dir" --timeout 120
done
for log in "$dir"/node-*/log "$dir/node-1/worker.log"; do
    check "${log#"$dir/"} has no report" is_clean "$log"
done
