#!/bin/bash
# Kafka's records, including compacted and migrated ones, are salvaged from one node and restored.
# Those of aborted and open transactions stay hidden (X6).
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
must "Python's clients are installed" kafka_python_ready
must "a stream for transactions is created" exits 0 "$sluice" stream create ledger --shards 1
must "one aborts, one commits and one stays open" "$python" - <<'END'
import os
from confluent_kafka import Producer

p = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "transactional.id": "x"})
p.init_transactions(60)
ends = {"abort": p.abort_transaction, "commit": p.commit_transaction, "open": p.flush}
for value, end in ends.items():
    p.begin_transaction()
    p.produce("ledger", value)
    assert p.flush(60) == 0
    end(60)
END
must "a plain record follows" write ledger a:plain
must "records are migrated with gaps" "$python" - <<'END'
import json, os, subprocess
import migrating

migrating.create("moved", 1)
command = [os.environ["COMPAT_SLUICE"], "-o", "json", "stream", "describe", "moved"]
stream_id = bytes.fromhex(json.loads(subprocess.check_output(command))["id"])
records = {offset: (b"k", b"v", (), 1) for offset in (3, 5000000000, 5000000007)}
migrating.put(stream_id, range(5000000010), records)
END
"$cluster" down --dir "$dir" >/dev/null

must "a node is salvaged" exits 0 "$build/sluiced" --salvage "$url" --data "$dir/node-1/data" \
    --passphrase-file "$work/passphrase" --store-directory "$work/store"
check "with a warning about compacted records" says 'warning: stream table .*compacted'
check "and one about lag" says '^warning: if this node was lagging.*offsets without its output'
check "and no other" [ "$(grep -c warning: "$work/err")" = 2 ]
dir=$work/restored
must "a new cluster starts" kafka_up --set "store-directory=$work/store"
must "it is restored" exits 0 "$sluice" cluster restore "$url" --passphrase-file "$work/passphrase"
check "with a warning about transactions" says 'warning: .*transaction'
check "offsets, times, keys, values and headers are unchanged" until_ok 20 is_restored
check "only committed records are visible" until_prints 20 'commit,plain,' \
    read_topic ledger -f '%s,' -X isolation.level=read_committed
check "migrated records keep their offsets" until_prints 20 '3,5000000000,5000000007,' \
    read_topic moved -f '%o,'
kafka_check_nodes
