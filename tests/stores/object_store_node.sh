#!/bin/bash
# A sandboxed node uses an S3 store with its own web identity, and stops while the store hangs.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "the mocks run" mocks_start
mkdir "$work/identity"
echo 'a+b&c' >"$work/identity/token"
free_ports
AWS_WEB_IDENTITY_TOKEN_FILE=$work/identity/token AWS_ROLE_ARN=arn:aws:iam::1:role/r \
    single_start "$work/node" --store-role-address "$STORE_S3/"
must "a node runs" until_ok 20 single_ready
connect() { exits 0 "$sluice" connection create "$1" --kind s3 --address "$STORE_S3" "${@:2}"; }
connect role --auth worker
SLUICE_SECRET=secret-ASIA-s:token-ASIA-s connect session --auth session --user ASIA-s
refuses() { exits 1 "$sluice" store set "$2" --connection "$3" && says "$1"; }

check "a temporary key is refused" refuses 'temporary key' s3://bucket/a session
other=http://localhost:${STORE_S3##*:}
exits 0 "$sluice" connection create other --kind s3 --address "$other"
check "the role is not sent to another address" refuses store-role-address s3://bucket/b other
check "nor by a restore" exits 1 env SLUICE_SECRET='a long passphrase' \
    "$sluice" cluster restore s3://bucket/b --connection other --dry-run
check "for the same reason" says store-role-address
check "that address has received nothing" test ! -s "$work/s3.requests"
check "a missing bucket is refused" refuses NoSuchBucket s3://missing/a role
check "the store is set" exits 0 "$sluice" store set s3://bucket/a --connection role
check "the node has used its role" \
    grep -q '^PUT .* /bucket/a/owner/.* ASIA-sts-' "$work/s3.requests"

"$sluice" store set s3://hangs/a --connection role >/dev/null 2>&1 &
started_pids+=($!)
must "a request hangs" until_ok 5 grep -q ' /hangs' "$work/s3.requests"
kill -TERM "$single_pid"
check "the node stops" ends_with 0 5 "$single_pid"
