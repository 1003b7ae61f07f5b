#!/bin/bash
# Runs deliveries like those in the manual with a node and a worker, and checks what each
# kind of store receives from the same stream.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

# server SCRIPT ARGUMENT...: starts a Python server on a free port, and sets $port
server() {
    port=$(free_port)
    /usr/bin/python3 "$stores/$1.py" "$port" "${@:2}" >"$work/$1.log" 2>&1 &
    started_pids+=($!)
    until_ok 20 bash -c "exec 3<>/dev/tcp/127.0.0.1/$port" 2>/dev/null
}
# soon LABEL EXPECTED COMMAND...: checks that the command eventually prints EXPECTED
soon() { check "$1" until_prints 20 "$2" with_errors "${@:3}"; }
with_errors() { "$@" 2>&1; }

must "PostgreSQL runs" postgres_start
must "S3 runs" s3_start
postgres_port=${STORE_POSTGRES#*:}
postgres_port=${postgres_port%/*}
ask() { psql -h 127.0.0.1 -p "$postgres_port" -U postgres -Atc "$1" postgres; }
server endpoint
http=$port
server bulk
opensearch=$port
server redshift "$postgres_port" "$STORE_S3"
redshift=$port

port=$(free_port)
"$sluiced" --data "$work/data" --listen "127.0.0.1:$port" --admin "127.0.0.1:$(free_port)" --kinesis "127.0.0.1:$(free_port)" >"$work/node.log" 2>&1 &
started_pids+=($!)
export SLUICE_ENDPOINTS=127.0.0.1:$port
until grep -qs 'is ready' "$work/node.log"; do sleep 0.1; done
"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' >"$work/worker.log" 2>&1 &
started_pids+=($!)

"$sluice" stream create orders >/dev/null
printf '%s\n' '{"id": 1, "user": {"name": "Ann"}, "total": 12.50}' '{"id": 2, "user": {"name": "Bob"}, "total": 7}' 'no JSON' | "$sluice" put orders - >/dev/null

export SLUICE_SECRET='open sesame'
connection() { must "connection $1" "$sluice" connection create "$@" >/dev/null; }
delivery() { must "delivery $1" "$sluice" delivery create "$@" --every 1s >/dev/null; }
connection collector --kind http --address "http://127.0.0.1:$http/key?a=b"
connection search --kind opensearch --address "http://127.0.0.1:$opensearch" --user me
connection warehouse --kind postgres --address "127.0.0.1:$postgres_port/postgres" --user postgres
connection redshift --kind redshift --address "127.0.0.1:$redshift/postgres" --user postgres
SLUICE_SECRET=$STORE_SECRET connection store --kind s3 --address "$STORE_S3" --user "$STORE_KEY" --region us-east-1
bucket() { # EXPRESSION: prints its value; `s3` is the client
    AWS_ACCESS_KEY_ID=$STORE_KEY AWS_SECRET_ACCESS_KEY=$STORE_SECRET /usr/bin/python3 -c '
import boto3, sys
s3 = boto3.client("s3", endpoint_url=sys.argv[1], region_name="us-east-1")
print(eval(sys.argv[2]))' "$STORE_S3" "$1"
}
bucket 's3.create_bucket(Bucket="lake")' >/dev/null
ask 'CREATE TABLE orders (id bigint PRIMARY KEY, customer text, total numeric, arrived timestamptz DEFAULT now()); CREATE TABLE loaded (id bigint, total numeric)' >/dev/null

delivery to-http --from orders --to http --attributes env=test --gzip
soon "the endpoint has all records" 3 bash -c "curl -s http://127.0.0.1:$http | jq '[.taken[]] | add | length'"
delivery to-search --from orders --to opensearch:orders --rotate month --backup s3://lake/failed/
soon "OpenSearch has the documents" 2 bash -c "curl -s http://127.0.0.1:$opensearch | jq '[.[] | length] | add'"
delivery to-table --from orders --to postgres:orders --columns id,customer=user.name,total --backup s3://lake/failed/
soon "PostgreSQL has the rows" '1|Ann|12.50
2|Bob|7' ask 'SELECT id, customer, total FROM orders ORDER BY id'
soon "what is no JSON is among the failures, for each" 2 bucket 's3.list_objects_v2(Bucket="lake", Prefix="failed/")["KeyCount"]'
delivery to-s3 --from orders --to 's3://lake/orders/!{partitionKeyFromQuery:who}/!{timestamp:yyyy/MM}/' --partition 'who=.user.name // "nobody"' --format lines
soon "S3 has an object for each customer" "['Ann', 'Bob']" bucket '[o["Key"].split("/")[1] for o in s3.list_objects_v2(Bucket="lake", Prefix="orders/").get("Contents", [])]'

"$sluice" stream create sales --shards 1 >/dev/null
printf '%s\n' '{"id": 1, "total": 12.25}' '{"id": 2, "total": 7}' | "$sluice" put sales - >/dev/null
delivery to-redshift --from sales --to redshift:public.loaded --columns id,total --staging s3://lake/staged/ --staging-connection store --gzip
soon "Redshift has loaded the rows" '1|12.25
2|7' ask 'SELECT id, total FROM loaded ORDER BY id'

# Redshift returns to a snapshot. The first time, the stream still has the lost records.
load_row() { echo "{\"id\": $1}" | "$sluice" put sales - >/dev/null; }
read_loaded() { ask "SELECT string_agg(id::text, ' ' ORDER BY id) FROM loaded"; }
read_redshift() { "$sluice" -o json delivery describe to-redshift | jq -r ".$1"; }
lose_row() { # ID
    ask 'DROP TABLE IF EXISTS snapshot; CREATE TABLE snapshot AS TABLE sluice_loads' >/dev/null
    load_row "$1"
    soon "row $1 is loaded" "$1" read_redshift records_processed
    ask "DELETE FROM loaded WHERE id = $1; TRUNCATE sluice_loads;
        INSERT INTO sluice_loads TABLE snapshot" >/dev/null
}
lose_row 3
load_row 4
soon "a lost row is loaded again, once" '1 2 3 4' read_loaded
lose_row 5
must "the lost record expires" exits 0 "$sluice" stream trim sales --all --yes
load_row 6
reset=(app reset delivery:to-redshift --start oldest)
has_advice() { read_redshift reason | grep -q "run 'sluice ${reset[*]}'"; }
check "the delivery stops" until_ok 20 has_advice
must "its advice" exits 0 "$sluice" "${reset[@]}"
soon "it continues" '1 2 3 4 6' read_loaded
check "no worker's message has a secret" bash -c '! grep -q -e "open sesame" -e "$STORE_SECRET" "$1"' sh "$work/worker.log"
