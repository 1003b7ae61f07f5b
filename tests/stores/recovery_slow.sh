#!/bin/bash
# `sluice store point` waits for a round that outlasts the timeout of a request.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

cd "$work" || exit 1
echo 'correct horse battery staple' >passphrase
head -c 36000000 /dev/urandom | base64 -w 100000 >input

must "the mock runs" mocks_start
free_ports
single_start "$work/node" --data data --lanes 1 --limits off --store-extent 64MiB
must "a node runs" until_ok 20 single_ready
must "it has a connection" exits 0 env SLUICE_SECRET=secret-test \
    "$sluice" connection create bucket --kind s3 --address "$STORE_S3" --user test
must "a stream is created" exits 0 "$sluice" stream create orders --shards 1
must "records are put" exits 0 "$sluice" put orders input
must "the backup starts, at 2 MB/s" \
    exits 0 "$sluice" store set s3://slow/production --connection bucket --passphrase-file passphrase
check "the point is taken" exits 0 "$sluice" store point
check "after a wait" says "its round is still running"
check "and its time is printed" grep -qE '^20[-0-9]+T[0-9:.]+Z$' out
