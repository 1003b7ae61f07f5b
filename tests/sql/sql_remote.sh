#!/bin/bash
# Tests remote SQL statements that a worker runs, sent through each of three nodes. They run with
# exactly the caller's permissions and within their limits, while callers and workers disconnect.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../stores/stores.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || { say "FAIL: DuckDB's library cannot be had"; exit 1; }
export SLUICE_DUCKDB
dir=$work/cluster
must "three nodes start" cluster_up "$dir" --workers 0 --set limits=off
IFS=, read -r -a endpoints <<<"$SLUICE_ENDPOINTS"
for stream in a b; do
    must "stream $stream is created" exits 0 "$sluice" stream create $stream --shards 2
    seq -f '{"id": %.0f}' 1 1000 >"$work/rows"
    must "with records" exits 0 "$sluice" put $stream "$work/rows"
done

check "without a worker a statement fails" exits 1 "$sluice" sql --remote 'SELECT 1'
check "and says why" says 'check that sluice-worker is running'
workers=()
worker() { # NAME [STATEMENTS]
    "$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --ca "$SLUICE_CA" --cert "$SLUICE_CERT" --key "$SLUICE_KEY" --name "$1" --metrics "" --statements "${2:-4}" >>"$work/$1.log" 2>&1 &
    workers+=($!)
    started_pids+=($!)
}
worker one

# answers EXPECTED STATEMENT [OPTION]...: checks the CSV result, with lines joined by spaces
answers() {
    local wanted=$1 said
    shift
    said=$("$sluice" "${through[@]}" sql --remote --format csv "$@" 2>"$work/complaint" | tr -d '\r' | tr '\n' ' ')
    [ "${said% }" = "$wanted" ] || { say "said: $said $(cat "$work/complaint")"; return 1; }
}
through=()
must "a worker takes statements" until_ok 30 answers 'one 1' 'SELECT 1 AS one'
for node in 0 1 2; do
    through=(--endpoint "${endpoints[$node]}")
    check "through node $((node + 1))" answers 'n,sum 1000,500500' 'SELECT count(*) AS n, sum(id) AS sum FROM a'
done
through=()
check "JSON" [ "$("$sluice" sql --remote --format json "SELECT 1 AS a, 'ü' AS b")" = '{"a":1,"b":"ü"}' ]

# ---- permissions ---------------------------------------------------------------------------------
# person NAME STREAM ACTION: creates a user who may read STREAM and perform ACTION
person() {
    jq -n --arg to "arn:aws:kinesis:*:*:stream/$2" --arg may "$3" \
        '{Version: "2012-10-17", Statement: [{Effect: "Allow", Action: "kinesis:*", Resource: $to}, {Effect: "Allow", Action: $may, Resource: "*"}]}' >"$work/$1.json"
    "$sluice" user create "$1" && "$sluice" policy set "of-$1" "$work/$1.json" && "$sluice" policy attach "of-$1" --user "$1" && "$sluice" user key create "$1" >"$work/$1"
} >/dev/null 2>&1
must "ann may read a" person ann a kinesisanalytics:RunStatement
must "bob may read b" person bob b kinesisanalytics:RunStatement
must "carl may read a, but send no statements" person carl a kinesis:ListStreams
as() { # NAME COMMAND...
    local name=$1
    shift
    (
        unset SLUICE_CERT SLUICE_KEY
        set -a
        . "$work/$name"
        "$@"
    )
}
for node in 0 1 2; do
    through=(--endpoint "${endpoints[$node]}")
    check "ann reads a through node $((node + 1))" until_ok 10 as ann answers 'n 1000' 'SELECT count(*) AS n FROM a'
    check "but not b" as ann exits 1 "$sluice" "${through[@]}" sql --remote 'SELECT count(*) FROM b'
    check "as she is told" says 'user/ann is not authorized to perform: kinesis:DescribeStream on resource: .*stream/b'
    check "bob reads b" until_ok 10 as bob answers 'n 1000' 'SELECT count(*) AS n FROM b'
done
through=()
check "carl sends none" as carl exits 1 "$sluice" sql --remote 'SELECT 1'
check "as he is told" says 'not authorized to perform: kinesisanalytics:RunStatement'
must "ann's policy is taken away" exits 0 "$sluice" policy detach of-ann --user ann
refused() { as ann exits 1 "$sluice" sql --remote 'SELECT count(*) FROM a' >/dev/null; }
check "she reads no more" until_ok 10 refused

# ---- continuous queries: nodes have workers validate them ----------------------------------------
PATH=$build:$PATH stories work

# ---- limits --------------------------------------------------------------------------------------
endless='SELECT count(*) FROM range(100000000000) a(x) WHERE hash(x) = 1'
check "rows are cut off" answers 'id 1 2 3' --rows 3 'SELECT id FROM a ORDER BY id'
check "as is told" grep -q 'truncated at 3 rows' "$work/complaint"
check "but only on request" exits 1 "$sluice" sql --remote 'FROM range(10001)'
check "the advice" \
    [ "$("$sluice" sql --remote --rows 20000 --format json 'FROM range(10001)' | wc -l)" = 10001 ]
check "bytes never are" \
    exits 1 "$sluice" sql --remote --rows 10 "SELECT repeat('x', 1000000) AS x FROM range(10)"
check "one that takes too long ends" exits 1 "$sluice" sql --remote --timeout 1 "$endless"
check "as is told" says 'took longer than 1 s'
check "one that needs too much memory ends" exits 1 "$sluice" sql --remote --memory 64 "SELECT max(len(x)) FROM (SELECT list(i) AS x FROM range(100000000) r(i))"
check "as is told" says 'needs more than 64 MiB of memory'
check "files are out of reach" exits 1 "$sluice" sql --remote "SELECT * FROM read_text('/etc/hosts')"
check "settings are, too" exits 1 "$sluice" sql --remote "SET memory_limit = '100GB'"
check "a mistake is told" exits 1 "$sluice" sql --remote 'SELECT nothing FROM a'
check "as it is told anywhere" says 'fields of its newest records'
check "so are names that are too long for an answer" exits 1 "$sluice" sql --remote "SELECT $(seq -f "1 AS \"$(printf '%0200d' 0)%.0f\"" -s, 400)"
check "in words" says 'too many columns'
check "one at a time" exits 1 "$sluice" sql --remote 'SELECT 1; SELECT 2'

# ---- disconnects ---------------------------------------------------------------------------------
child() { pgrep -P "${workers[-1]}" -f 'sluice-query statement' >/dev/null; }
childless() { ! child; }
"$sluice" sql --remote --timeout 300 "$endless" >"$work/gone" 2>&1 &
caller=$!
must "a long statement runs" until_ok 10 child
kill -KILL "$caller"
check "it ends with who sent it" until_ok 10 childless

"$sluice" sql --remote --timeout 300 "$endless" >"$work/lost" 2>&1 &
caller=$!
must "another one runs" until_ok 10 child
left=$(pgrep -P "${workers[0]}" -f 'sluice-query statement')
kill -KILL "${workers[0]}"
check "who sent it hears that its worker is lost" ends_with 1 10 "$caller"
check "truly" grep -q 'the worker was lost while the statement was running. Run it again' "$work/lost"
ended() { [ ! -d "/proc/$left" ] || grep -q '^State:.Z' "/proc/$left/status"; }
check "its process ends with it" until_ok 10 ended
worker two 1
must "another worker takes the next one" until_ok 30 answers 'n 1000' 'SELECT count(*) AS n FROM a'

# This worker runs one statement at a time.
"$sluice" sql --remote --timeout 300 "$endless" >"$work/first" 2>&1 &
first=$!
must "it is busy" until_ok 10 child
"$sluice" sql --remote --format csv 'SELECT 2 AS two' >"$work/second" 2>"$work/second.err" &
second=$!
check "who comes next is told to wait" until_ok 10 grep -q 'waiting for up to 30 s' "$work/second.err"
kill -KILL "$first"
check "and has his turn" ends_with 0 20 "$second"
check "with a result" grep -q 2 "$work/second"
