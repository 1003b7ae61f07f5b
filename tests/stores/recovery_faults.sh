#!/bin/bash
# What an operator sees when a passphrase file is odd, or a backup's objects are damaged.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

cd "$work" || exit 1
mkdir store
url=file://$work/store/production generation=0
new_node() {
    [ "$generation" -eq 0 ] || { kill -TERM "$single_pid" && ends_with 0 10 "$single_pid"; }
    free_ports
    single_start "$work/node-$((++generation))" --store-directory "$work/store" --time-scale 360 \
        --store-extent 4KiB --data data
    until_ok 20 single_ready
}
restore() { "$sluice" cluster restore "$url" --passphrase-file "$@"; }
salvage() {
    "$sluiced" --salvage "$url/" --passphrase-file "$1" --data node-1/data \
        --store-directory "$work/store"
}
passed() { [ "$("$sluice" -o json store describe | jq .backup.recovery_ms)" -gt "$1" ]; }
has_extents() { [ -n "$(find store/production/extents -type f 2>/dev/null)" ]; }
shows() { "$sluice" "${@:2}" | grep -E "$1" >/dev/null; }

echo 'correct horse battery staple' >passphrase
printf '%s\r\n' "$(cat passphrase)" | iconv -t UTF-16 >utf-16
iconv -t UTF-16LE passphrase >no-mark
sed 's/$/ /' passphrase >space

must "a node runs" new_node
check "a trailing space is refused" exits 1 "$sluice" store set "$url" --passphrase-file space
check "with that reason" says 'ends with a space'
must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file utf-16
must "a stream is created" exits 0 "$sluice" stream create orders --shards 1
head -c 30000 /dev/urandom | base64 >input
must "records are put" exits 0 "$sluice" put orders input
must "and stored" until_ok 20 has_extents
must "the backup passes them" until_ok 20 passed "$(now_ms)"
check "a dry run reads the cluster's own store" exits 0 restore passphrase --dry-run
check "but no other" \
    exits 1 "$sluice" cluster restore "$url-2" --passphrase-file passphrase --dry-run
check "with that reason" says 'needs a connection with an access key'
check "the audit log has the URL" \
    until_ok 2 grep -rqs "inspect the cluster from $url-2" node-1/data/audit

must "a new node runs" new_node
for command in restore salvage; do
    check "$command refuses a trailing space" exits 1 $command space
    check "with that reason" says 'ends with a space'
    check "and UTF-16 without a byte order mark" exits 1 $command no-mark
    check "with that reason" says 'UTF-16 without a byte order mark'
done

state=$(find store/production/state -type f | sort | tail -n 1)
cp -r store/production/state intact
truncate -s -1 store/production/state/*
check "truncated states are refused" exits 1 restore passphrase
check "with its name" says "cannot use the backup's state, state/${state##*/}: .*damaged"
cp intact/* store/production/state

extent=$(find store/production/extents -type f ! -name '*.page' | sort | sed -n 1p)
rm -r "$extent" store/production/tails store/production/sluice-store
check "a drill without tails, marker and an extent reports its losses" \
    exits 7 restore passphrase --read-only
check "with the offsets" says '^orders +0 +0 to [0-9]+ +missing at the restore +tails/'
check "the status shows the drill" shows 'read-only copy for a drill' cluster status
must "another node runs" new_node
check "a restore reports them too" \
    exits 7 "$sluice" -o json cluster restore "$url" --passphrase-file passphrase
cp out restored.json
lost=$(jq .lost_records restored.json)
check "for each shard" test "$lost" -eq "$(jq '.shards[0].lost_records' restored.json)"
check "and in the log" grep -q 'the restore has lost data.*stream=orders' node-3/log
check "a reader skips nothing" exits 1 "$sluice" get orders
check "and learns the range" says 'offsets 0 to [0-9]+'
next=$(jq '[.damage[] | select(.from_offset == 0) | .to_offset] | max' restored.json)
must "the gap is trimmed" exits 0 "$sluice" stream trim orders --shard 0 --offset "$next"
"$sluice" get orders >rest 2>/dev/null || true # the last records are lost, too
check "all other records are there" test $(($(wc -l <rest) + lost)) -eq "$(wc -l <input)"
check "the new backup starts" until_ok 20 passed "$(now_ms)"
