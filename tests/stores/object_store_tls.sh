#!/bin/bash
# An S3 store with a private CA: setup, a change of the CA, salvage and restore.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

cd "$work" || exit 1
new_ca() { certificates && cat server.pem server.key >next.pem && mv next.pem store.pem; }
new_node() {
    free_ports
    single_start "$work/$1" --time-scale 3600 --data data
    until_ok 20 single_ready
}
connect() { # NAME ADDRESS [OPTION...]
    SLUICE_SECRET=secret-key exits 0 "$sluice" connection create "$1" --kind s3 --user key \
        --address "${@:2}"
}
set_store() { "$sluice" store set s3://unreliable/a --connection "$1"; }
salvage() { "$sluiced" --passphrase-file passphrase --data old/data --salvage "$@"; }
salvage_to_address() {
    AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret-key \
        salvage s3://bucket/b --address "$address" "$@"
}
status_has_note() { "$sluice" cluster status | grep 'object store failed' >/dev/null; }
has_no_error() { [ -z "$("$sluice" -o json store describe | jq -r .error)" ]; }

echo 'correct horse battery staple' >passphrase
: >s3.requests.fault
must "the store has a certificate" new_ca
MOCK_S3_TLS=$work/store.pem must "the mocks run" mocks_start
address=${STORE_S3/http/https}
must "a node runs" new_node old

connect plain "$STORE_S3"
check "an http:// address is refused" exits 1 set_store plain
check "with the remedy" says 'use an https:// address'
connect first "$address" --ca ca.pem
must "the store is set" exits 0 set_store first
must "a stream is created" exits 0 "$sluice" stream create orders --shards 1
seq 100 >input
must "records are put" exits 0 "$sluice" put orders input

must "the store changes its CA" new_ca
echo -n disconnects >s3.requests.fault # ends the established connections
must "the cleanup fails" until_ok 30 grep -q 'cannot clean up the object store' old/log
check "the status reports the outage" until_ok 10 status_has_note
: >s3.requests.fault
connect second "$address" --ca ca.pem
check "the new CA is set" exits 0 set_store second
check "which clears the old error" has_no_error

kill -TERM "$single_pid"
must "the node stops" ends_with 0 10 "$single_pid"
must "the store changes its CA again" new_ca
check "a salvage distrusts it" exits 1 salvage s3://bucket/saved
check "unless it is named" exits 0 salvage s3://bucket/saved --store-ca ca.pem
check "a file without a certificate is refused" exits 1 salvage_to_address --store-ca ca.key
check "with that reason" says 'ca.key contains no certificate'
check "another CA is refused" exits 1 salvage_to_address --store-ca other.pem
check "with that reason" says 'certificate'
cat other.pem ca.pem | sed 's/$/\r/' | iconv -t UTF-16 >bundle.pem
must "a bundle in UTF-16 with CRLF works" exits 0 salvage_to_address --store-ca bundle.pem

must "a new node runs" new_node new
connect third "$address" --ca ca.pem
must "the salvage is restored" \
    exits 0 "$sluice" cluster restore s3://bucket/b --connection third --passphrase-file passphrase
check "with all records" cmp input <("$sluice" get orders)
