#!/bin/bash
# A consumer, a delivery and a query pass the records that a restore has lost, and no others.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB

cd "$work" || exit 1
mkdir store files
url=file://$work/store/production
new_node() {
    free_ports
    single_start "$work/$1" --store-directory "$work/store" --time-scale 60 --store-extent 4KiB \
        --data data
    until_ok 20 single_ready
}
passed() { [ "$("$sluice" -o json store describe | jq .backup.recovery_ms)" -gt "$1" ]; }
extents() { find store/production/extents -type f ! -name '*.page' 2>/dev/null | sort; }
has_extents() { [ "$(extents | wc -l)" -ge "$1" ]; }
is_at_gap() {
    "$sluice" -o json app skip-lost "$1" --dry-run | jq -c 'map([.from_offset, .to_offset])' |
        cmp -s - gap
}
has_intact() { "$@" 2>/dev/null | jq .n | sort -n | cmp -s - intact; }
consumed() { cat consumed; }
delivered() { find files -type f ! -name '.*' -exec cat {} +; }

echo 'correct horse battery staple' >passphrase
must "a node runs" new_node old
must "it has a store" exits 0 "$sluice" store set "$url"
must "a stream is created" exits 0 "$sluice" stream create orders --shards 1
for part in 0 1 2; do
    for n in $(seq $((part * 100)) $((part * 100 + 99))); do
        echo "{\"n\":$n,\"pad\":\"$SRANDOM$SRANDOM$SRANDOM$SRANDOM$SRANDOM$SRANDOM$SRANDOM\"}"
    done >input
    must "records are put" exits 0 "$sluice" put orders input
    must "and stored" until_ok 20 has_extents $((part + 1))
done
must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file passphrase
must "it passes them" until_ok 20 passed "$(now_ms)"
kill -TERM "$single_pid"
must "the node stops" ends_with 0 10 "$single_pid"

rm "$(extents | sed -n 2p)"
must "a new node runs" new_node new
must "the restore loses records" \
    exits 7 "$sluice" -o json cluster restore "$url" --passphrase-file passphrase --force
jq -c '.damage | map([.from_offset, .to_offset]) | unique' out >gap
{ seq 0 $(($(jq '.[0][0]' gap) - 1)) && seq "$(jq '.[0][1]' gap)" 299; } >intact

"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' --file-directory "$work/files" \
    >worker.log 2>&1 &
started_pids+=($!)
"$sluice" consume app orders >consumed 2>consumer.log &
started_pids+=($!)
must "a connection" exits 0 "$sluice" connection create disk --kind files --address out
must "a delivery" exits 0 "$sluice" delivery create save --from orders --to files:n/ \
    --connection disk --format lines --every 1s --start trim-horizon
must "a target" exits 0 "$sluice" stream create numbers
must "columns" exits 0 "$sluice" stream columns orders 'n BIGINT'
must "a query" exits 0 "$sluice" query create numbers 'INSERT INTO numbers SELECT n FROM orders' \
    --start trim-horizon

for name in app delivery:save query:numbers; do
    must "$name stops at the gap" until_ok 30 is_at_gap "$name"
    check "it is told to skip" exits 0 "$sluice" app skip-lost "$name"
    check "which prints the offsets" says 'skipped offsets [0-9]+ to [0-9]+ of stream orders'
    check "a repetition" exits 0 "$sluice" app skip-lost "$name"
    check "skips nothing" says 'no checkpoint of .* is at a lost record'
done
check "the consumer gets every intact record once" until_ok 20 has_intact consumed
check "so does the delivery" until_ok 20 has_intact delivered
check "and the query" until_ok 20 has_intact "$sluice" get numbers
check "the application keeps a note" exits 0 "$sluice" app describe app
check "with the offsets" says 'were skipped as lost'
check "the stream still stops other readers" exits 1 "$sluice" get orders
check "after its first records" grep -q '"n":0,' out
