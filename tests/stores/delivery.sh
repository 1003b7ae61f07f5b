#!/bin/bash
# Workers deliver a stream from three nodes to S3. A worker is killed, a shard is split, the store
# is down for a while, and a worker is replaced. Every record is stored exactly once, even if the
# prefix changes during a batch. Also tests partitioning by record values, transformation by a
# function, and the destination of failed records.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "S3 runs" s3_start
must "three nodes start" cluster_up "$work/cluster" --set limits=off --workers 0

s3() { /usr/bin/python3 "$stores/objects.py" "$@"; }
must "a bucket is made" s3 make out
must "a stream is made" exits 0 "$sluice" stream create orders --shards 3
printf '%s' "$STORE_SECRET" >"$work/secret"
must "a connection is made" exits 0 "$sluice" connection create store --kind s3 --address "$STORE_S3" --user "$STORE_KEY" --secret-file "$work/secret"
must "a delivery is made" exits 0 "$sluice" delivery create all --from orders --to s3://out/all/ --format lines --every 2s --buffer 1m --gzip

workers=()
worker() { # N: starts or replaces worker N
    "$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --ca "$SLUICE_CA" --name "w$1" --metrics '' >>"$work/worker-$1" 2>&1 &
    workers[$1]=$!
    started_pids+=("$!")
}
delivered() { s3 lines out "$1" >"$work/lines" && [ "$(wc -l <"$work/lines")" -ge "$2" ]; }
worker 1
worker 2

lines=20000
: >"$work/feed"
awk -v n=$lines 'BEGIN { for (i = 0; i < n; i++) { print "line", i; if (i % 100 == 0) { fflush(); system("sleep 0.05") } } }' >"$work/feed" &
"$sluice" put orders <(tail -n +1 -f --pid=$! "$work/feed") >"$work/put" 2>&1 &
writer=$!
started_pids+=("$writer")
must "objects come" until_ok 30 delivered all/ 100
kill -9 "${workers[1]}"
check "a shard is split" exits 0 "$sluice" shard split orders 0
kill -STOP "$s3"
worker 3
sleep 3 # in-flight requests must fail or wait
kill -CONT "$s3"
kill "${workers[2]}"
check "a worker that is told to end ends well" wait "${workers[2]}"
worker 2
must "all lines are acknowledged" wait "$writer"
must "all of them are delivered" until_ok 60 delivered all/ $lines
seq -f 'line %.0f' 0 $((lines - 1)) >"$work/expected"
check "each exactly once" same_lines "$work/lines" "$work/expected"
"$sluice" get orders --format json | grep -o '[0-9]\{56\}' | sort >"$work/numbers"
s3 list out all/ | grep -o '[0-9]\{56\}' | sort >"$work/named"
named() { [ -s "$work/named" ] && [ -z "$(comm -13 "$work/numbers" "$work/named")" ]; }
check "objects are called by the sequence numbers of their first records" named
counted() { exits 0 "$sluice" delivery describe all && says ' ([0-9]+) read, \1 written, 0 failed, 0 filtered' >/dev/null; }
check "the delivery's state tells of them" until_ok 10 counted
check "its log tells of its workers" exits 0 "$sluice" delivery logs all
says 'started with configuration version 1' || failed "the log lacks the start"

# ---- partitioning, transformation and failures ---------------------------------------------------

port=$(free_port)
/usr/bin/python3 "$stores/function.py" "$port" >"$work/function.log" 2>&1 &
started_pids+=($!)
must "a function runs" curl -s --retry 30 --retry-delay 1 --retry-connrefused -o /dev/null "http://127.0.0.1:$port"
must "it has a connection" exits 0 "$sluice" connection create upper --kind http --address "http://127.0.0.1:$port/"
must "a stream is made" exits 0 "$sluice" stream create events
# shellcheck disable=SC2016 # the quotes hold templates, not variables
must "a delivery sorts and transforms" exits 0 "$sluice" delivery create sorted --from events --to 's3://out/by/!{partitionKeyFromQuery:region}/!{partitionKeyFromLambda:size}/' \
    --partition 'region=.REGION' --error-prefix 'failed/!{firehose:error-output-type}/' --transform upper --format lines --every 1s
{
    for i in $(seq 100); do printf '{"region":"r%d","n":%d}\n' $((i % 3)) "$i"; done
    printf '%s\n' '{"n":"no region"}' drop fail 'not JSON'
} | "$sluice" put events >"$work/put" 2>&1
must "all come" until_ok 30 delivered by/ 100
check "each where it belongs" [ "$(s3 list out by/ | sed 's|^by/\(.*/.*\)/.*|\1|' | sort -u | paste -sd ' ')" = "R0/large R0/small R1/large R1/small R2/large R2/small" ]
failures_there() { delivered failed/processing-failed/ 3; }
check "what fails has its place" until_ok 30 failures_there
check "with its reason and its data" [ "$(jq -r '.errorCode + " " + (.rawData | @base64d)' "$work/lines" | sort | paste -sd ,)" = \
    'DynamicPartitioning.MetadataExtractionFailed NOT JSON,DynamicPartitioning.MetadataExtractionFailed {"N":"NO REGION"},Lambda.ProcessingFailedStatus fail' ]

# ---- a stuck delivery ----------------------------------------------------------------------------

must "a delivery to no bucket is made" exits 0 "$sluice" delivery create lost --from events --to s3://nowhere/ --every 1s
is_stuck() { exits 0 "$sluice" delivery describe lost && says "nowhere" >/dev/null && grep -q stuck "$work/out"; }
check "it says what is wrong" until_ok 30 is_stuck
must "the bucket is made" s3 make nowhere
check "and it goes on by itself" until_ok 60 eval 's3 list nowhere "" | grep -q lost-1-'

# ---- a change during a batch ---------------------------------------------------------------------

must "a stream is made" exits 0 "$sluice" stream create moves
must "a delivery is made" exits 0 "$sluice" delivery create moved --from moves --to s3://out/moved/before/ --format lines --every 1s
seq 100 >"$work/expected"
kill -STOP "$s3"
"$sluice" put moves "$work/expected" >"$work/put" 2>&1
sleep 3 # the batch is planned, and waits in the store's socket buffer
kill -9 "${workers[2]}" "${workers[3]}"
must "its prefix is changed" exits 0 "$sluice" delivery update moved --to s3://out/moved/after/
worker 4
kill -CONT "$s3"
must "all come" until_ok 60 delivered moved/ 100
counted() { exits 0 "$sluice" delivery describe moved && says '(100) read' >/dev/null; }
must "and are counted" until_ok 60 counted
check "each exactly once, whatever the prefix" eval 'delivered moved/ 100 && same_lines "$work/lines" "$work/expected"'
