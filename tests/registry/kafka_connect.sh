#!/bin/bash
# Distributed Kafka Connect runs Debezium, which copies the changes of a PostgreSQL table into a
# stream. Connect restarts in between. A continuous query and a Kinesis client read the stream.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"
. "$repo/tests/stores/stores.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB
must "Kafka is installed" kafka_java_ready
postgres_wal_level=logical must "PostgreSQL starts" postgres_start
must "the server starts" kafka_up --workers 1
rest=http://127.0.0.1:$(free_port) database=${STORE_POSTGRES%/*} topic=shop.public.orders

cat >"$work/connector.json" <<END
{"connector.class": "io.debezium.connector.postgresql.PostgresConnector",
 "plugin.name": "pgoutput", "topic.prefix": "shop",
 "database.hostname": "127.0.0.1", "database.port": "${database#*:}",
 "database.dbname": "postgres", "database.user": "postgres", "database.password": "$PGPASSWORD"}
END

sql() { exits 0 psql "postgresql://postgres@$STORE_POSTGRES" -c "$1"; }
start_connect() { connect_start "$rest" {key,value}.converter.schemas.enable=false; }
changes() { jq -r '.op + ":" + (.after.item // "")' | paste -sd' '; }
by_kafka() { read_topic "$topic" | changes; }
by_query() { "$sluice" get items | jq -r .item | paste -sd' '; }
by_kinesis() {
    local kinesis=(aws kinesis --endpoint-url "$KINESIS_ENDPOINT" --output json) iterator
    iterator=$("${kinesis[@]}" get-shard-iterator --stream-name "$topic" \
        --shard-id shardId-000000000000 --shard-iterator-type TRIM_HORIZON | jq -r .ShardIterator)
    "${kinesis[@]}" get-records --shard-iterator "$iterator" |
        jq -r '.Records[].Data | @base64d' | changes
}
reads() { [ "$("$1")" = "$2" ]; }

must "a table has two rows" sql "CREATE TABLE orders (id int PRIMARY KEY, item text);
    INSERT INTO orders VALUES (1, 'book'), (2, 'pen')"
must "Connect starts" start_connect
must "the connector is created" exits 0 curl -sS --fail-with-body -X PUT \
    -H 'Content-Type: application/json' -d "@$work/connector.json" "$rest/connectors/shop/config"
must "the snapshot arrives" until_ok 30 reads by_kafka 'r:book r:pen'
must "a row is updated" sql "UPDATE orders SET item = 'lamp' WHERE id = 1"
must "the update arrives" until_ok 30 reads by_kafka 'r:book r:pen u:lamp'

kill "$background_pid"
must "Connect stops" ends_with 143 60 "$background_pid"
must "rows change meanwhile" sql "INSERT INTO orders VALUES (3, 'cup');
    DELETE FROM orders WHERE id = 2; INSERT INTO orders VALUES (4, 'ink')"
must "Connect restarts" start_connect
all='r:book r:pen u:lamp c:cup d: c:ink'
must "the stored connector resumes at its stored offset" until_ok 30 reads by_kafka "$all"
check "the deleted row has a tombstone" grep -qx '{"id":2} -1' <(read_topic "$topic" -f '%k %S\n')

if on_sluice; then
    check "a Kinesis client reads the changes" reads by_kinesis "$all"
    must "a stream for results is created" exits 0 "$sluice" stream create items --shards 1
    must "columns are declared" exits 0 "$sluice" stream columns "$topic" 'op VARCHAR, "after" JSON'
    must "a query is created" exits 0 "$sluice" query create items --start oldest \
        "INSERT INTO items SELECT \"after\"->>'item' AS item FROM \"$topic\" WHERE op <> 'd'"
    check "the query reads the changes" until_ok 30 reads by_query 'book pen lamp cup ink'
fi
kafka_check_nodes
