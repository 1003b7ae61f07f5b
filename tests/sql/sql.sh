#!/bin/bash
# Tests SQL queries on streams. Results match what was put, for any record format. With --follow
# they continue as records arrive, across a split and the loss of a node.
. "$(dirname "${BASH_SOURCE[0]}")/../stores/stores.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || { say "FAIL: DuckDB's library cannot be had"; exit 1; }
export SLUICE_DUCKDB
must "three nodes start" cluster_up "$work/cluster" --workers 0
must "a stream is made" exits 0 "$sluice" stream create orders --shards 2 --limits off
/usr/bin/python3 - >"$work/rows" <<'PYTHON'
import json
for i in range(6000):
    row = {"id": 9007199254740993 + i, "region": "eu" if i % 3 else "us", "price": 0.25 if i < 10 else 1,
           "when": "2026-01-31T12:00:%02dZ" % (i % 60), "customer": {"name": "c%d" % (i % 5)}, "data": "its own", "DATA": "its other"}
    print(json.dumps(row))
print("no JSON")
print('{"id": 1')
PYTHON
must "records are put" exits 0 "$sluice" put orders "$work/rows"

# asks EXPECTED STATEMENT [OPTION]...: checks the CSV result, with lines joined by spaces
asks() {
    local wanted=$1 said
    shift
    said=$("$sluice" sql --format csv "$@" 2>"$work/complaint" | tr -d '\r' | tr '\n' ' ')
    [ "${said% }" = "$wanted" ] || { say "said: $said $(cat "$work/complaint")"; return 1; }
}
check "whole numbers among which later a fraction comes are not rounded" asks 'sum 5992.5' 'SELECT sum(price) AS sum FROM orders'
check "large numbers are exact" asks 'min,max 9007199254740993,9007199254746992' 'SELECT min(id) AS min, max(id) AS max FROM orders'
check "records that are no JSON are there" asks 'data "{""id"": 1" no JSON' 'SELECT data FROM orders WHERE id IS NULL ORDER BY data DESC'
check "nested members, times, members called like a column" asks 'name,n,data_2,data_3 c1,1200,its own,its other' \
    "SELECT customer->>'name' AS name, count(*) AS n, any_value(data_2) AS data_2, any_value(data_3) AS data_3 FROM orders WHERE customer->>'name' = 'c1' AND \"when\" >= '2026-01-31' GROUP BY ALL"
check "a stream is joined with itself" asks 'n 6000' 'SELECT count(*) AS n FROM orders a JOIN orders b ON a.sequence_number = b.sequence_number WHERE a.id IS NOT NULL'
printf 'region,name\neu,Ada\nus,Bob\n' >"$work/managers.csv"
check "and with a file, by a column of the same name" asks 'name,n Ada,4000 Bob,2000' "SELECT name, count(*) AS n FROM orders JOIN '$work/managers.csv' USING (region) GROUP BY name ORDER BY name"
check "that goes into a file, too" exits 0 "$sluice" sql --to "$work/named.parquet" "SELECT name FROM orders NATURAL JOIN '$work/managers.csv'"
not_changed() { ! "$sluice" sql 'DELETE FROM orders' 2>"$work/complaint" && grep -q 'orders is a stream' "$work/complaint"; }
check "no statement changes a stream, and the reason is told" not_changed
between=$("$sluice" sql --format csv "SELECT max(approximate_arrival_time) FROM orders" | sed -n 2p | tr -d '\r')
check "conditions on times and shards leave out nothing" asks 'same true' \
    "SELECT (SELECT count(*) FROM orders WHERE approximate_arrival_time <= '$between' AND shard_id = 'shardId-000000000000') + (SELECT count(*) FROM orders WHERE shard_id = 'shardId-000000000001') = 6002 AS same"
check "a user's table takes precedence over a stream of the same name" asks 'Count 1 n 1' \
    'CREATE TABLE orders AS SELECT 7 AS id; SELECT count(*) AS n FROM orders'
check "CSV keeps what is in a text" asks 'a,b "x,""y""",' "SELECT 'x,\"y\"' AS a, NULL AS b"
check "JSON" [ "$("$sluice" sql --format json "SELECT 1 AS a, 'ü' AS b")" = '{"a":1,"b":"ü"}' ]
check "Parquet" exits 0 "$sluice" sql --to "$work/out.parquet" "SELECT region, id FROM orders WHERE id IS NOT NULL"
check "which is read again" asks 'n 6000' "SELECT count(*) AS n FROM '$work/out.parquet'"
mkdir "$work/exports"
for file in "$work"/exports/old.{csv,parquet}; do
    echo yesterday >"$file"
    chmod 640 "$file"
    check "an export of a missing table fails" exits 1 "$sluice" sql --to "$file" 'FROM mistyped'
    check "as does a later statement" exits 1 "$sluice" sql --to "$file" 'SELECT 1; FROM mistyped'
    check "and one that follows" exits 1 "$sluice" sql --follow --to "$file" 'FROM mistyped'
    check "which leaves the file" [ "$(<"$file")" = yesterday ]
    check "a good export replaces it" exits 0 "$sluice" sql --to "$file" 'SELECT 7 AS a'
    check "with its permissions" [ "$(stat -c %a "$file")" = 640 ]
done
check "Parquet takes one SELECT" exits 1 "$sluice" sql --to "$file" 'SELECT 1 a; SELECT 2 a'
check "and keeps the old result" asks 'a 7' "FROM '$file'"
check "or their union" exits 0 "$sluice" sql --to "$file" 'SELECT 1 a UNION ALL SELECT 2'
check "an export is interrupted" exits 124 timeout 3 "$sluice" sql --to "$work/exports/new.csv" \
    'SELECT count(*) FROM range(10000000000000) t(n) WHERE n % 7 = 9'
check "no other file remains" [ "$(find "$work/exports" -type f | wc -l)" = 2 ]
printf "SELECT 'ü' AS a;\n" | iconv -f UTF-8 -t UTF-16 >"$work/wide.sql"
check "a file in UTF-16" asks 'a ü' --file "$work/wide.sql"
printf 'SELECT 1;\0SELECT 2;' >"$work/zero.sql"
check "a file that is no text is told, and not run in part" exits 1 "$sluice" sql --file "$work/zero.sql"
check "typing: Ctrl+C gives up what was typed, and letters stay what they are" exits 0 timeout 60 /usr/bin/python3 "$repo/tests/sql/sql_typing.py" "$sluice"
check "a full disk is told" exits 1 "$sluice" sql --to /dev/full 'SELECT 1'
check "a mistake is told" exits 1 "$sluice" sql 'SELECT nothing FROM orders'
must "a stream has the same name in capitals" exits 0 "$sluice" stream create ORDERS --shards 1
check "each answers for itself" asks 'n 6002 n 0 n 6002' "SELECT count(*) AS n FROM orders; SELECT count(*) AS n FROM ORDERS; SELECT count(*) AS n FROM orders"
check "in one statement they cannot be told apart" exits 1 "$sluice" sql 'SELECT count(*) FROM orders, ORDERS'
check "a name in another case is no name of a stream" exits 1 "$sluice" sql 'SELECT count(*) FROM orders; SELECT count(*) FROM Orders'
check "a stream that is not there is told" exits 1 "$sluice" sql 'SELECT 1 FROM nowhere'

# Declared columns.
must "another stream" exits 0 "$sluice" stream create typed --shards 1
check "latest() of an empty stream has no inferred columns" \
    exits 1 "$sluice" sql 'SELECT id FROM orders JOIN latest(typed) USING (id)'
check "and the error says why" says 'Stream typed has no records yet.*sluice stream columns typed'
check "a type that is none is told" exits 1 "$sluice" stream columns typed 'id BIGNIT'
check "a name that the stream has itself is told" exits 1 "$sluice" stream columns typed 'data JSON'
check "without records none are found" exits 1 "$sluice" stream columns typed --infer
must "columns are declared" exits 0 "$sluice" stream columns typed "id INTEGER, price DECIMAL(18,2), name VARCHAR '\$.customer.name'"
check "a stream without records has them" asks 'n 0' "SELECT count(price) AS n FROM typed"
must "records come" exits 0 "$sluice" put typed <(printf '%s\n' '{"id": 1, "price": 9.99, "customer": {"name": "Ada"}}' '{"id": "one", "price": 1}' 'no JSON')
check "values have their types" asks 'price,name,type 9.99,Ada,"DECIMAL(18,2)"' "SELECT price, name, typeof(price) AS type FROM typed WHERE name IS NOT NULL"
check "all records are there" asks 'n 3' "SELECT count(*) AS n FROM typed"
check "a value that does not fit leaves the other columns alone" asks 'n 10.99' "SELECT sum(price) AS n FROM typed"
check "and causes no warning" test ! -s "$work/complaint"
check "a statement that uses its column fails" exits 1 "$sluice" sql "SELECT sum(price), max(id) FROM typed"
check "and names the record" says 'stream typed, shard 0, offset 1: column id is INTEGER: "one" does not fit.*TRY_CAST'
check "its advice works" asks 'n 1' "SELECT max(TRY_CAST(try(data->>'id') AS INTEGER)) AS n FROM typed"
check "--follow fails too" exits 1 timeout 60 "$sluice" sql --follow "SELECT sum(price), max(id) FROM typed"
check "with the same error" says 'offset 1: column id is INTEGER'
follows_prices() {
    timeout 60 "$sluice" sql --follow --format csv "SELECT sum(price) AS n FROM typed" | grep -m1 -q '^10.99'
    [ "${PIPESTATUS[1]}" = 0 ]
}
check "but only for a column that it uses" follows_prices
inferred() { "$sluice" stream columns typed --infer | grep -q '^id  *VARCHAR'; }
check "the newest records tell new ones" inferred
must "they are not declared any more" exits 0 "$sluice" stream columns typed --clear
check "the newest records tell them" asks 'type VARCHAR' "SELECT DISTINCT typeof(id) AS type FROM typed"

# No value changes silently.
# gives_json EXPECTED STATEMENT: checks the JSON result, with lines joined by spaces
gives_json() {
    local result
    result=$("$sluice" sql --format json "$2" 2>"$work/complaint" | tr '\n' ' ')
    [ "${result% }" = "$1" ] || { say "result: $result $(cat "$work/complaint")"; return 1; }
}
must "a stream for odd values" exits 0 "$sluice" stream create odd --shards 1 --limits off
odd='{"id":0,"long":0.1234567890123456789012,"big":18446744073709551617,"x":"NaN","v":{"n":[1.00000000000000000001]},"old":true}'
must "they are older than the sample" exits 0 "$sluice" put odd --key a <(
    echo "${odd/\"NaN\"/NaN}"
    echo '{"id":-1,"id":-2,"mixed":1}'
    seq -f '{"id":%g,"long":0.5,"big":1,"x":1.5,"v":"text","mixed":"one"}' 1100)
check "they keep their digits, and nested JSON stays nested" gives_json "${odd/,\"old\":true/}" \
    'SELECT id, long, big, x, v FROM odd WHERE id = 0'
check "a duplicate member is reported" grep -q 'column id occurs twice' "$work/complaint"
check "a number among strings keeps its text" gives_json '{"mixed":"1"}' "SELECT mixed FROM odd WHERE mixed < 'a'"
check "which is reported" grep -q 'numbers or Booleans in column mixed' "$work/complaint"
finds_old() { "$sluice" sql --format json 'SELECT * FROM odd WHERE id = 0' 2>&1 | grep -q '"old":true,'; }
check "SELECT * has members that the sample lacks" finds_old
must "a stream has several rows in a record" exits 0 "$sluice" stream create batches --shards 1
must "it gets one" exits 0 "$sluice" put batches <(echo '[{"userId":1,"o":[{"p":2},{"p":3}]},{"userId":4}]')
check "undeclared, it is one row" asks 'n 1' 'SELECT count(*) AS n FROM batches'
must "its columns are declared" exits 0 "$sluice" stream columns batches "userid BIGINT, p BIGINT '\$.o[0:].p'"
check "then it is flattened" asks 'userid,p 1,2 1,3 4,' 'SELECT userid, p FROM batches'

# Files.
# writes FILE EXPECTED [OPTION]...: checks what --to writes; EXPECTED has the escapes of printf
formulas="SELECT '=1+1' AS \"@a\", -5 AS b, '+1;=2' AS c, '-x' AS d, chr(9) || 'x' AS e"
writes() { "$sluice" sql --to "$work/$1" "${@:3}" "$formulas" && cmp "$work/$1" <(printf '%b' "$2"); }
guarded="'@a,b,c,d,e\r\n'=1+1,-5,\"'+1;=2\",'-x,\"'\tx\"\r\n"
check "a .csv file has CSV without formulas" writes out.CSV "$guarded"
check "so does any file with --format csv" writes out.txt "$guarded" --format csv
check "a .tsv file has tabs" writes out.tsv "${guarded//,/\\t}"
check "a .jsonl file has JSON" writes out.jsonl '{"@a":"=1+1","b":-5,"c":"+1;=2","d":"-x","e":"\\tx"}\n'
check "Parquet rounds no integer" exits 1 "$sluice" sql --to "$work/big.parquet" 'SELECT big FROM odd'
check "CSV on standard output is exact" asks $'@a,b,c,d,e =1+1,-5,+1;=2,-x,\tx' "$formulas"

# refuses_table FILE REASON [COLUMNS]: checks that no query is created with this reference table
refuses_table() {
    printf '%b' "$1" >"$work/table.csv"
    ! "$sluice" query create q --table "t${3:-}=$work/table.csv" \
        'INSERT INTO typed SELECT t.id FROM odd o JOIN t ON t.id = o.id' 2>"$work/complaint" &&
        grep -q "$2" "$work/complaint"
}
check "a table with a value that does not fit is refused" \
    refuses_table 'id;share\n1;2\n2;0,5\n' 'line 3: column share is DOUBLE: 0,5' '(id BIGINT, share DOUBLE)'
check "so is one that is not UTF-8" refuses_table 'id,name\n1,M\xfcller\n' 'line 2 is not UTF-8'

# Continuous results with --follow.
check "they end with who reads them" exits 0 timeout 60 bash -c "'$sluice' sql --follow --format csv 'SELECT id FROM orders' | head -n 1"
"$sluice" sql --follow --format csv "SELECT region, count(*) AS n FROM orders WHERE id >= 1 GROUP BY region ORDER BY region" >"$work/counts" 2>&1 &
started_pids+=("$!")
"$sluice" sql --follow --format csv "SELECT id FROM orders WHERE region = 'new'" >"$work/new" 2>&1 &
started_pids+=("$!")
last() { tr -d '\r' <"$work/counts" | tail -n "$1" | tr '\n' ' '; }
first_result() { [ "$(last 2)" = 'eu,4000 us,2000 ' ]; }
must "the first result" until_ok 60 first_result
put_new() { printf '{"id": %d, "region": "new"}\n' "$@" | "$sluice" put orders >/dev/null 2>&1; }
must "records come" put_new 1 2 3
must "a shard is split" exits 0 "$sluice" shard split orders 0
must "a node dies" exits 0 "$repo/deploy/cluster" kill 2 --dir "$work/cluster"
must "more records come" put_new 4 5
counted() { [ "$(last 3)" = 'eu,4000 new,5 us,2000 ' ]; }
check "the result has changed" until_ok 60 counted
listed() { [ "$(tr -d '\r' <"$work/new" | sort | tr '\n' ' ')" = '1 2 3 4 5 id ' ]; }
check "each new record is listed once" until_ok 60 listed
