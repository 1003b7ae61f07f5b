#!/bin/bash
# Builds and operates a pipeline through the console alone, in a browser, on three nodes. The
# command line serves only to compare the results, and to act as another user or a consumer.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../stores/stores.bash"

chromium=$(command -v chromium) || { say "skipped: chromium is not installed"; exit 77; }
modules=$("$repo/tests/compat/modules")
node=$(echo "$modules"/node_modules/node-linux-*/bin/node)
[ -x "$node" ] || node=node
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB

must "three nodes and a worker start" cluster_up "$work/cluster" --nodes 3 --workers 1
must "PostgreSQL starts" postgres_start
must "it has a table" psql -q "postgres://postgres@$STORE_POSTGRES" \
    -c 'CREATE TABLE errors (path text, status int CONSTRAINT known CHECK (status < 600))'

# add_user NAME STATEMENT...: creates a user with a policy, and saves their key in $work/NAME
add_user() {
    jq -s '{Version: "2012-10-17", Statement: map({Effect: "Allow"} + .)}' <<<"${*:2}" |
        "$sluice" policy set "$1" - >/dev/null &&
        "$sluice" user create "$1" >/dev/null &&
        "$sluice" policy attach "$1" --user "$1" >/dev/null &&
        "$sluice" -o json user key create "$1" >"$work/$1"
}
reads=$(jq -n '{Action: $ARGS.positional, Resource: "*"}' \
    --args {kinesis,firehose,lambda,kinesisanalytics,sluice}:{List,Describe,Get}'*')
must "a user who may only read" add_user viewer "$reads"
must "a user who may also manage some deliveries" add_user operator "$reads" \
    '{"Action": "firehose:*", "Resource": "arn:aws:firehose:*:*:deliverystream/to-*"}'

check "the forms in a browser" env CONSOLE_MODULES="$modules" CONSOLE_CHROMIUM="$chromium" \
    CONSOLE_SLUICE="$sluice" CONSOLE_WORK="$work" "$node" "$repo/tests/console/jobs.mjs"
