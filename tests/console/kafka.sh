#!/bin/bash
# The console in a browser shows a Kafka client's records, topic and group.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

chromium=$(command -v chromium) || { say "skipped: chromium is not installed"; exit 77; }
must "Node.js is installed" node_ready
must "a node and a worker start" kafka_up --nodes 1 --workers 1

export HOSTILE='<img src=x onerror=alert(1)>/?#%'
kcat=(timeout 120 kcat -b "$KAFKA_BOOTSTRAP_SERVERS")
must "a topic" exits 0 "$sluice" stream create orders --shards 3 --distribution kafka --cleanup compact
must "a record" "${kcat[@]}" -P -t orders -K: -H "$HOSTILE=$HOSTILE" -H $'binary=\xfe' <<<'k:{"id":7}'
must "a group reads it" exits 0 "${kcat[@]}" -G "$HOSTILE" -X auto.offset.reset=earliest -e orders
must "a tombstone" "${kcat[@]}" -P -t orders -K: -Z <<<'k:'

for stream in dead replayed; do
    must "a stream" exits 0 "$sluice" stream create $stream --shards 1
done
must "a connection that fails" exits 0 "$sluice" connection create c --kind http \
    --address "$ADMIN_ENDPOINTS/missing"
must "its function" exits 0 "$sluice" function create f --http c
must "its mapping" exits 0 "$sluice" mapping create m --from orders --function f --retries 0 \
    --dead-letter dead
both_failed() { [ "$("$sluice" -o json dead-letter list dead | jq length)" = 2 ]; }
must "both records fail" until_ok 30 both_failed

check "the pages" env CONSOLE_MODULES="$COMPAT_MODULES" CONSOLE_CHROMIUM="$chromium" \
    "$node" "$repo/tests/console/kafka.mjs"
show() { "${kcat[@]}" -C -t "$1" -e -q -f '%k %S %T %h\n' "${@:2}"; }
check "the replay has kept the extras" cmp <(show orders -c 2) <(show replayed -c 2)
check "kcat reads the form's record" [ "$(show replayed -o 2)" = 'form 1 1700000001000 a=b=c' ]
kafka_check_nodes
