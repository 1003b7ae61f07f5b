#!/bin/bash
# Tests what new users try on three nodes: a setup script that runs twice, SHOW TABLES, stream names
# that need quotes, and the examples in the reference.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB SLUICE_SECRET=test AWS_EC2_METADATA_DISABLED=true
PATH=$(dirname "$sluice"):$PATH
must "three nodes start" cluster_up "$work/cluster" --workers 1
address=${SLUICE_ENDPOINTS%%,*}

gives() { # STATUS STRING ARGUMENT...
    exits "$1" "$sluice" "${@:3}" && grep -qF -- "$2" "$work/out" "$work/err" && return
    cat "$work/out" "$work/err"
    return 1
}
expect() { check "${*:3}" gives "$@"; }
first_example() { awk '/^```/ { n++; next } n == 1' "$repo/deploy/manual/reference/$1"; }
repeatable() { # NAME ARGUMENT...
    check "${*:2:3} creates it" exits 0 "$sluice" "${@:2}" --if-not-exists
    expect 0 "{\"exists\":\"$1\"}" "${@:2}" --if-not-exists -o json
    check "${*:2:3} fails without the option" exits 1 "$sluice" "${@:2}"
}

check "no tables yet" [ "$(sluice sql --format json 'SHOW TABLES')" = "" ]
check "the example of commands.md" [ "$(bash -ec "$(first_example commands.md)")" = hello ]

# ---- --if-not-exists ----
repeatable web-logs stream create web-logs --config retention.ms=60000
repeatable app.log stream create app.log --mode on-demand --max-shards 2
expect 0 "was not changed" stream create app.log --mode on-demand --max-shards 9 --if-not-exists
expect 0 "max shards  2 " stream describe app.log
expect 0 "(2 open" stream describe app.log
repeatable audit consumer register orders audit
repeatable ann user create ann
repeatable jobs role create jobs --for query
repeatable "https://$address" provider create "https://$address" --client-id test
repeatable /app logs create /app
repeatable web connection create web --kind http --address "http://$address" --default
expect 1 "already the default" connection create second --kind http --address "http://$address" \
    --default --if-not-exists
repeatable archive delivery create archive --from web-logs --to http
repeatable f function create f --http web
repeatable live function alias create f live latest
repeatable other function permission add f other 111111111111
repeatable m mapping create m --from web-logs --function f
repeatable q query create q 'INSERT INTO "app.log" SELECT partition_key FROM orders'
expect 0 "not changed" query create q 'INSERT INTO orders SELECT n FROM "web-logs"' --if-not-exists
key=$(sluice key create --alias main --if-not-exists)
expect 0 "$key" key create --alias main --if-not-exists
expect 2 "requires --alias" key create --if-not-exists
repeatable second key alias second "$key"
repeatable "$work/certs" cert authority "$work/certs"
repeatable 1 cert node "$work/certs" 1 localhost
repeatable ann cert user "$work/certs" ann

# ---- completion of names ----
complete_words() (
    . "$repo/client/cli/sluice.bash-completion"
    COMP_WORDS=(sluice "$@") COMP_CWORD=$#
    _sluice
    echo "${COMPREPLY[*]}"
)
check "a stream is completed" [ "$(complete_words get --limit 1 w)" = web-logs ]
check "a connection" [ "$(complete_words delivery create d --connection w)" = web ]
check "a user" [ "$(complete_words user key create an)" = ann ]
check "a setting" [ "$(complete_words stream update orders --config cleanup)" = cleanup.policy ]

# ---- SQL ----
tables() { sluice sql --format csv "$@" | tr -d '\r' | xargs; }
check "SHOW TABLES" [ "$(tables 'SHOW TABLES')" = "name app.log orders web-logs" ]
check "on a worker" until_prints 10 "name app.log orders web-logs" tables --remote 'show streams;'
expect 0 mine sql 'CREATE TABLE mine (n INT); SHOW TABLES'
expect 0 partition_key sql 'DESCRIBE orders'
expect 0 web-logs sql '\d'
for statement in 'SELECT * FROM web-logs' 'DESCRIBE web-logs' 'SELECT * FROM latest(web-logs)' \
    'SELECT 1 FROM orders JOIN web-logs USING (data)' \
    "SELECT count(*) FROM tumble(web-logs, INTERVAL 1 MINUTE) GROUP BY window_start"; do
    expect 1 '"web-logs"' sql "$statement"
done
expect 1 'quotes: "app.log"' sql 'SELECT * FROM app.log'
expect 1 '"web-logs"' query create r 'INSERT INTO orders SELECT data FROM web-logs'
expect 1 '"web-logs"' query create r 'INSERT INTO web-logs SELECT data FROM orders'
expect 1 "needs double quotes" query create r 'INSERT INTO orders SELECT data FROM app.log'

# ---- the policy in actions.md ----
first_example actions.md | sluice policy set billing -
sluice policy attach billing --user ann
mapfile -t credentials < <(sluice user key create ann)
as_ann=(env -u SLUICE_CERT -u SLUICE_KEY "${credentials[@]}" "$sluice")
must "the key works" until_ok 5 exits 0 "${as_ann[@]}" get orders
"${as_ann[@]}" consume billing orders >"$work/consumed" &
check "the policy allows consuming" until_ok 10 grep -q hello "$work/consumed"
kill $! && wait $! || true
check "a denial remains a failure" exits 1 "${as_ann[@]}" stream create orders --if-not-exists

kill -9 "$(node_pid "$work/cluster" 3)"
check "without one node" until_ok 10 gives 0 "not changed" stream create orders --if-not-exists
