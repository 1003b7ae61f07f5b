#!/bin/bash
# A cluster that never had a store loses two nodes, and the third has a damaged record.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"
. "$stores/recovery.bash"

salvage() { # NODE [PASSPHRASE-FILE]
    sluiced --salvage "$url" --passphrase-file "${2:-passphrase.txt}" \
        --data "$lost/node-$1/data" --store-directory "$work/store"
}
restore_copy() {
    new_cluster && manual 'read-only' && read_stream orders && "$cluster" down --dir "$dir"
}
is_prefix() {
    [ -s orders ] && ! cmp -s orders seen && cmp -s orders <(head -n "$(wc -l <orders)" seen)
}

must "three nodes start" new_cluster
lost=$dir
must "a stream is created" exits 0 sluice stream create orders --shards 1
head -c 3000000 /dev/urandom | base64 -w 30000 >input
split -l 10 input part-
for part in part-*; do
    must "a batch is put" exits 0 sluice put orders "$part"
done
must "and read" read_stream orders
mv orders seen
check "a running node is refused" exits 1 salvage 3
check "with that reason" says 'stop it first'
"$cluster" down --dir "$dir" >/dev/null
must "the nodes restart, so that each has every record" cluster_up "$dir"
must "and serve them" read_stream orders
"$cluster" down --dir "$dir" >/dev/null

while read -r segment; do # other large segments are only preallocated
    cmp -s -n 8192 -i 2000000:0 "$segment" /dev/zero ||
        dd if=input of="$segment" bs=1000 seek=2000 count=8 conv=notrunc status=none
done < <(find "$lost/node-3/data" -name 'seg-*' -size +3M)
check "a salvage reports the damage" exits 12 salvage 3
check "and names the shard" says 'shard 0 of orders'
fingerprint "$work/store" >before
must "a cluster with another account starts" new_cluster --set account=111111111111
check "its restore is refused" exits 1 sluice cluster restore "$url" --passphrase-file passphrase.txt
check "with that reason" says 'account 000000000000'
check "and it has claimed nothing" cmp -s before <(fingerprint "$work/store")
"$cluster" down --dir "$dir" >/dev/null
must "the salvage can be restored" restore_copy
check "the records before the damage are unchanged" is_prefix

echo 'another long passphrase' >wrong.txt
fingerprint "$work/store" >before
check "another passphrase is refused" exits 1 salvage 2 wrong.txt
check "and the store is unchanged" cmp -s before <(fingerprint "$work/store")
printf '\xef\xbb\xbf%s\r\n' "$(cat passphrase.txt)" >notepad.txt
must "an intact node is salvaged" exits 0 salvage 2 notepad.txt
must "that can be restored" restore_copy
check "with every record" cmp -s orders seen

# A cluster with a store, which loses its objects.
must "another cluster starts" new_cluster
lost=$dir url=file://$work/store/second
must "with a backup" manual 'store set'
must "and a stream" exits 0 sluice stream create orders --shards 1
must "records are put" exits 0 sluice put orders input
must "and read" read_stream orders
mv orders seen
has_extents() { [ -n "$(find "$work/store/second/extents" -type f 2>/dev/null)" ]; }
must "some are stored" until_ok 10 has_extents
must "the backup passes them" until_ok 10 passed "$(now_ms)"
"$cluster" down --dir "$dir" >/dev/null
rm -r "$work/store/second/extents" "$work/store/second/tails"
must "a salvage replaces the objects" exits 0 salvage 1
must "that can be restored" restore_copy
check "with every record" cmp -s orders seen
url=file://$work/store/third
must "a salvage to an unused prefix needs none" exits 0 salvage 1
must "that can be restored" restore_copy
check "with every record" cmp -s orders seen
