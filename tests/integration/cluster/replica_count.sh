#!/bin/bash
# `sluice stream update --replicas` on three real nodes, and the wanted count in a backup file.
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

prints() { # FILTER COMMAND...
    local filter=$1
    shift
    "$sluice" -o json "$@" | jq -e "$filter" >/dev/null
}
has_metric() {
    local address
    for address in ${ADMIN_ENDPOINTS//,/ }; do
        curl -fsS "$address/metrics"
    done | grep -x "$1" >/dev/null
}

dir=$work/cluster
must "three nodes start" cluster_up "$dir" --nodes 3 --set limits=off
must "a stream with one replica" exits 0 "$sluice" stream create orders --shards 2 --replicas 1
seq 1000 >"$work/lines"
must "it gets records" exits 0 "$sluice" put orders "$work/lines"

check "0 replicas are a usage error" exits 2 "$sluice" stream update orders --replicas 0
check "more replicas than nodes are refused" exits 1 "$sluice" stream update orders --replicas 4
check "  with the remedy" says 'only 3 nodes can hold them: add nodes'
check "a refused count changes no other setting" exits 1 "$sluice" stream update orders \
    --replicas 4 --retention 48h
check "  as it says" says 'nothing was changed'
check "  and the stream shows" prints '.retention_hours == 24' stream describe orders
check "--strict fails for one replica" exits 5 "$sluice" cluster check --strict
check "  and says so" says 'With --strict'
check "the count is raised" exits 0 "$sluice" stream update orders --replicas 3
check "  with its progress" says 'replicas of orders: 3, 2 shards still changing'
check "every shard has three" prints 'all(.[]; (.replicas | length) == 3)' shard list orders
check "no shard is changing" until_ok 5 has_metric 'sluice_shards_changing_replicas 0'
check "no stream lacks replicas" has_metric 'sluice_streams_below_wanted_replicas 0'
check "the change is audited" grep -q 'sluice:UpdateStreamReplicas.*3 replicas' \
    "$dir"/node-*/data/audit/*.log

echo 'a passphrase that is long enough' >"$work/phrase"
must "a backup" exits 0 "$sluice" cluster backup "$work/backup" --passphrase-file "$work/phrase"

check "the count is lowered without waiting" prints '.replicas == 1 and .shards_pending == 2' \
    stream update orders --replicas 1 --no-wait
check "the change finishes" until_ok 20 prints '.shards_pending == 0' stream describe orders
check "the stream is read" exits 0 "$sluice" get orders
check "  and has every record" same_lines "$work/lines" "$work/out"

must "the cluster stops" exits 0 "$cluster" down --dir "$dir"
must "a single node starts" cluster_up "$work/single" --nodes 1 --workers 0
must "the backup is restored" exits 0 "$sluice" cluster restore "$work/backup" \
    --passphrase-file "$work/phrase"
check "the stream still wants three" exits 0 "$sluice" stream describe orders
check "  and shows it" says '^replication 1 \(3 when enough nodes are up\)$'
check "a single node is not under-replicated" prints '.under_replicated == 0' cluster status
