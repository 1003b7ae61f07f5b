#!/bin/bash
# Kafka's records, including compacted ones, are salvaged from one node and restored.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test salvages a node of Sluice"
    exit 77
fi
url=file://$work/store/salvaged
mkdir "$work/store"
echo 'correct horse battery staple' >"$work/passphrase"

write() { kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -Z -K : -H origin=test -t "$1" <<<"$2"; }
read_all() { for topic in log table; do read_topic $topic -f '%t %o %T %k %S %s %h\n'; done; }
is_compacted() { [ "$(read_topic table -f '%o ')" = '2 3 ' ]; }
is_restored() { read_all | cmp -s - "$work/before"; }

must "the cluster starts" kafka_up
must "a stream is created" exits 0 "$sluice" stream create log --shards 1
must "and a compacted one" exits 0 "$sluice" stream create table --shards 1 --cleanup compact \
    --min-compaction-lag 1s
for topic in log table; do
    must "records are written to $topic" write $topic $'a:1\nb:2\na:3\nb:'
done
must "the table is compacted" until_ok 60 is_compacted
read_all >"$work/before"
must "six records are left" [ "$(wc -l <"$work/before")" = 6 ]
"$cluster" down --dir "$dir" >/dev/null

must "a node is salvaged" exits 0 "$build/sluiced" --salvage "$url" --data "$dir/node-1/data" \
    --passphrase-file "$work/passphrase" --store-directory "$work/store"
check "with a warning about compacted records" says 'warning: stream table .*compacted'
check "and no other" [ "$(grep -c warning: "$work/err")" = 1 ]
dir=$work/restored
must "a new cluster starts" kafka_up --set "store-directory=$work/store"
must "it is restored" exits 0 "$sluice" cluster restore "$url" --passphrase-file "$work/passphrase"
check "offsets, times, keys, values and headers are unchanged" until_ok 20 is_restored
kafka_check_nodes
