#!/bin/bash
# S3 connections with a session token, a virtual-hosted address or the worker's own role. The role
# reaches only the connections, addresses and buckets that the worker's setting lists.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "the mocks run" mocks_start
port=${STORE_S3##*:}
hosted="http://{bucket}.localhost:$port"
free_ports
single_start "$work/node"
must "a node runs" until_ok 20 single_ready
"$sluice" stream create in >/dev/null 2>&1
echo '{"n": 1}' | "$sluice" put in - >/dev/null 2>&1

connect() { "$sluice" connection create "$1" --kind s3 --address "${@:2}"; }
create() { connect "$@" </dev/null >"$work/out" 2>"$work/err"; }
refuses() { ! create "${@:2}" && says "$1"; }
deliver() { # NAME CONNECTION DESTINATION [OPTION...]
    exits 0 "$sluice" delivery create "$1" --from in --every 1s --connection "$2" --to "${@:3}"
}
received() { grep -qsE "$1" "$work/s3.requests"; }
never_received() { ! received "$1"; }
test_fails() { exits 1 "$sluice" "$1" test "$2" && says "$3"; }
has_error() { "$sluice" delivery logs "$1" 2>&1 | grep -E "$2" >/dev/null; }

for grant in lake "lake=$STORE_S3" "=$STORE_S3/b" "a*b=$STORE_S3/b" 'a=https://*/b' a=host/b; do
    check "the worker rejects the setting $grant" exits 2 "$build/sluice-worker" \
        --s3-role-buckets "$grant"
done
check "an unknown method is refused" refuses 'key, session or worker' x "$STORE_S3" --auth role
check "the role takes no user" refuses excludes x "$STORE_S3" --auth worker --user u
check "the role needs verified TLS" refuses excludes x https://localhost --auth worker --no-verify
SLUICE_SECRET=s check "a session needs its token" \
    refuses SESSION_TOKEN x "$STORE_S3" --auth session --user u

SLUICE_SECRET=secret-ASIA-s:token-ASIA-s create session "$STORE_S3" --auth session --user ASIA-s
SLUICE_SECRET=secret-key create hosted "$hosted" --user key
SLUICE_SECRET=secret-key create lake "$STORE_S3" --user key
check "a connection can change to the role" \
    exits 0 "$sluice" connection update lake --auth worker --user ''
create team-a "$hosted" --auth worker
create team-b "http://localhost:$port" --auth worker
create team-c "$hosted/path" --auth worker
create lake2 "$STORE_S3" --auth worker
create keyless "$STORE_S3"
SLUICE_SECRET=s "$sluice" connection create warehouse --kind redshift --user u \
    --address "127.0.0.1:$port/db" 2>/dev/null
deliver session session s3://session/
deliver hosted hosted s3://my.hosted/a/
deliver lake lake s3://lake/
deliver team team-a s3://logs-a/
deliver other-bucket lake s3://lake-forbidden/
deliver copy warehouse redshift:t --staging s3://lake/staged/ --staging-connection lake

# This key is for the cluster, so the chain must not use it.
AWS_ACCESS_KEY_ID=cluster AWS_SECRET_ACCESS_KEY=secret-cluster "$build/sluice-worker" \
    --endpoints "$SLUICE_ENDPOINTS" --metrics '' --functions off --queries off \
    --s3-role-buckets "lake=$STORE_S3/lake, keyless=$STORE_S3/*, team-*=$hosted/logs-*" \
    >"$work/worker.log" 2>&1 &
started_pids+=($!)

check "a session token is signed" until_ok 10 received '^PUT 127.0.0.1 /session/.* ASIA-s$'
check "the bucket is in the host" until_ok 10 received '^PUT my.hosted.localhost /a/.* key$'
check "the role writes" until_ok 10 received '^PUT 127.0.0.1 /lake/.* ASIA-machine-1$'
check "patterns match" until_ok 10 received '^PUT logs-a.localhost /.* ASIA-machine-1$'
check "a granted connection passes its test" exits 0 "$sluice" connection test lake
denied='s3-role-buckets must include'
check "another bucket is refused" until_ok 10 has_error other-bucket "$denied lake=$STORE_S3/lake-f"
check "and so is its test" test_fails delivery other-bucket "$denied"
check "another host is refused" test_fails connection team-b "$denied"
check "another path is refused" test_fails connection team-c "$denied"
check "another connection is refused" test_fails connection lake2 "$denied"
check "a connection without a key does not get the role" \
    test_fails connection keyless 'specify an access key'
check "the role is not sent to Redshift" until_ok 10 has_error copy 'specify an IAM_ROLE'
check "no refused request was sent" never_received 'forbidden|staged|/path|^[A-Z]+ localhost'
