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
cp "$state" intact
truncate -s -1 "$state"
check "a truncated state is refused" exits 1 restore passphrase
check "with its name" says "cannot use the backup's state, state/${state##*/}: .*damaged"
cp intact "$state"

extent=$(find store/production/extents -type f ! -name '*.page' | sort | sed -n 1p)
rm "$extent"
mv store/production/tails tails
restore passphrase --read-only >restore.out 2>&1 </dev/null &
started_pids+=($!)
reason='cannot restore shard 0 of orders: tails/.*missing'
check "the restore names a missing tail" until_ok 5 grep -q "$reason" restore.out
check "so does the store's description" shows "$reason" store describe
check "the status shows the fence" shows 'fenced from its object store' cluster status
mv tails store/production/tails
check "the restore ends after the repair" ends_with 0 10 "${started_pids[-1]}"
check "the scrub names the missing extent" \
    until_ok 10 grep -q "offsets 0 to [0-9]* is missing .*${extent##*/}" node-2/log
