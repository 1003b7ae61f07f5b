#!/bin/bash
# Reference tables, a query's state and a function's output are in no file as plain text. Disabling
# a source's key locks what was derived from its records, and enabling it again loses nothing.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB
dir=$work/cluster
mkdir "$work/code"
cat >"$work/code/bootstrap" <<'END'
#!/usr/bin/python3
import base64
import json
import os
import urllib.request

url = f"http://{os.environ['AWS_LAMBDA_RUNTIME_API']}/2018-06-01/runtime/invocation"
while True:
    event = urllib.request.urlopen(f"{url}/next")
    for record in json.load(event)["Records"]:
        print(base64.b64decode(record["kinesis"]["data"]).decode(), flush=True)
    request_id = event.headers["Lambda-Runtime-Aws-Request-Id"]
    urllib.request.urlopen(f"{url}/{request_id}/response", b"null")
END
chmod +x "$work/code/bootstrap"
printf 'who,iban\nann,secret-account\n' >"$work/accounts.csv"

run() { must "sluice $1 $2" exits 0 "$sluice" "$@"; }
shows() { "$sluice" "${@:2}" 2>&1 | grep -- "$1" >/dev/null; } # PATTERN ARGUMENT...
refuses() { exits 1 "$sluice" "${@:2}" && says "$1"; }       # PATTERN ARGUMENT...
is_locked() { refuses 'key is disabled' "$@"; }
order() { echo "{\"who\": \"ann\", \"item\": \"$1\"}" | "$sluice" put orders &>/dev/null; }

must "a node and its worker start" cluster_up "$dir" --nodes 1
run stream create orders --shards 1
run stream create totals --shards 1
run stream columns orders 'who VARCHAR, item VARCHAR'
run key create --alias alias/orders
key=$(tail -n 1 "$work/out")
run stream encrypt orders alias/orders
run function create f --runtime provided.al2023 --handler none --folder "$work/code" --timeout 30s
run mapping create m --from orders --function f --start trim-horizon
must "a query is created" until_ok 30 exits 0 "$sluice" query create q --partitions 1 \
    --start trim-horizon --table "accounts=$work/accounts.csv" \
    'INSERT INTO totals SELECT a.iban, o.item, count(*) AS n
     FROM orders o JOIN accounts a ON o.who = a.who GROUP BY a.iban, o.item'

order secret-item
must "the query joins and counts" until_ok 30 shows 'secret-account.*"n":1' get totals
must "the log group has the output" until_ok 30 shows secret-item logs tail /aws/lambda/f
must "so has the function's log" until_ok 30 shows secret-item function logs f
check "no file has it in plain text" exits 1 grep -rlaE 'secret-(account|item)' "$dir"

run stream create copies --shards 1
run stream encrypt copies alias/orders
run stream create plain --shards 1
run stream columns plain 'who VARCHAR'
run query create copy --start trim-horizon 'INSERT INTO copies SELECT who FROM plain'
for n in 1 2; do # the second count is usually not saved before the key is disabled
    order other
    must "the query counts" until_ok 30 shows "other.*\"n\":$n" get totals
done

run key disable alias/orders
check "the log group is locked" until_ok 10 is_locked logs tail /aws/lambda/f
check "the error names the source" says 'stream orders'
check "the function's log is locked" is_locked function logs f
check "the query's log is locked" is_locked query logs q
check "the query's rows are locked" is_locked get '>query:q'
remedy="the key is disabled: run 'sluice key enable $key'"
check "a lock names its key" refuses "logs: this data .* orders: $remedy" function logs f
check "so does a read" refuses "offset 0: $remedy" get orders
check "and a put" refuses "$remedy" put orders "$work/accounts.csv"
check "and a job's status" shows "$remedy" mapping describe m
must "a record is put for a locked target" "$sluice" put plain <<<'{"who": "ann"}'
check "a query names that target and its key" \
    until_ok 10 shows "stuck.*cannot write.*'copies': $remedy" query describe copy
sleep 4 # for two more attempts to save
check "a failing checkpoint is logged once" \
    test "$(grep -c 'query:q: cannot save the checkpoint' "$dir/node-1/worker.log")" -le 1
check "a deletion that was not scheduled cannot be canceled" \
    refuses 'deletion: key alias/orders is not pending deletion$' key cancel-deletion alias/orders
run key delete alias/orders --force
check "a scheduled deletion has its own remedy" \
    until_ok 10 refuses "pending deletion: run 'sluice key cancel-deletion $key'" get orders
check "which must precede enabling" refuses "cancel-deletion' first" key enable alias/orders
run key cancel-deletion alias/orders
run stream encrypt orders --stop
check "older records name their own key" until_ok 10 refuses "$remedy" get orders
run mapping create late --from orders --function f --start trim-horizon
check "so does a job that has to read them" \
    until_ok 10 shows "stuck.*stream 'orders'.*$remedy" mapping describe late

run key enable alias/orders
run stream encrypt orders alias/orders
must "records are accepted again" until_ok 10 order secret-item
check "the query has kept its state" until_ok 30 shows 'secret-account.*"n":2' get totals
check "the blocked job recovers" until_ok 30 shows '^state *running' mapping describe late
check "the output is readable again" shows secret-item logs tail /aws/lambda/f

echo 'a long passphrase for the test' >"$work/phrase"
chmod 600 "$work/phrase"
run cluster backup "$work/backup" --passphrase-file "$work/phrase"
must "a port is free" free_ports
single_start "$work/second"
must "another cluster starts" until_ok 30 single_ready
run cluster restore "$work/backup" --passphrase-file "$work/phrase"
"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' --functions off \
    >"$work/second/worker.log" 2>&1 &
started_pids+=($!)
run query resume q
must "it accepts a record" until_ok 10 order secret-item
check "the restored query has its table" until_ok 30 shows 'secret-account.*"n":1' get totals
check "and no file has it in plain text" exits 1 grep -rla secret-account "$work/second"
