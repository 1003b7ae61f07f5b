#!/bin/bash
# Apache Iceberg's sink connector copies each committed record into a table exactly once, although
# a node and the Connect worker are killed. The catalog is a local directory.
# Usage: tests/registry/kafka_iceberg.sh [NODE]   (the node to kill; default: 1)
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

victim=${1:-1}

must "Kafka is installed" kafka_java_ready
must "the Python clients are installed" kafka_python_ready
must "the server starts" kafka_up
for topic in orders control-iceberg; do
    must "$topic is created" kafka_tool 0 TopicCommand --create --topic "$topic" --partitions 3
done
must "Iceberg is installed" java_ready iceberg
must "a port is free" free_ports
rest=http://127.0.0.1:$ports_base table=$work/warehouse/shop/orders
shown_on_failure=("$work/connect.log" "$work/writer.log")

cat >"$work/connector.json" <<END
{"connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
 "tasks.max": 2, "topics": "orders",
 "iceberg.catalog.type": "hadoop", "iceberg.catalog.warehouse": "file://$work/warehouse",
 "iceberg.tables": "shop.orders", "iceberg.tables.auto-create-enabled": true,
 "iceberg.control.commit.interval-ms": 2000, "iceberg.control.commit.timeout-ms": 5000,
 "iceberg.kafka.session.timeout.ms": 10000}
END

# An idle task polls the control topic only once per flush interval.
start_connect() {
    connect_start "$rest" value.converter.schemas.enable=false offset.flush.interval.ms=1000 \
        consumer.isolation.level=read_committed consumer.session.timeout.ms=10000 \
        scheduled.rebalance.max.delay.ms=0 {offset,status}.storage.partitions=1
}

committed() { wc -l <"$work/expected"; }
has_rows() { # MINIMUM
    jq -en "[inputs.snapshots[].summary[\"total-records\"] | tonumber] | max >= $1" \
        "$table"/metadata/v*.metadata.json &>/dev/null
}
# Waits for more rows than the writer has committed so far.
table_advances() { until_pause_s=1 until_ok 90 has_rows $(($(committed) + 50)); }
is_exact() { "${java[@]}" ReadTable "$table" | sort -n | diff "$work/expected" -; }

touch "$work/writing"
"$python" "$kafka_tests/iceberg_input.py" "$work/writing" >"$work/expected" 2>"$work/writer.log" &
writer=$!
started_pids+=("$writer")
must "Connect starts" start_connect
must "the connector is created" exits 0 curl -sS --fail-with-body -X PUT \
    -H 'Content-Type: application/json' -d "@$work/connector.json" "$rest/connectors/lake/config"
must "the table grows" table_advances

if on_sluice; then
    must "node $victim is killed" "$cluster" kill "$victim" --dir "$dir"
    must "the table grows without it" table_advances
fi
kill -KILL "$background_pid"
wait "$background_pid" 2>/dev/null || true
must "Connect restarts after a kill" start_connect
must "the table grows after the restart" table_advances
! on_sluice || must "node $victim restarts" "$cluster" start "$victim" --dir "$dir"

rm "$work/writing"
must "the writer finishes" ends_with 0 30 "$writer"
until_pause_s=1 check "the table catches up" until_ok 60 has_rows "$(committed)"
check "it has each of the $(committed) committed records once, and no others" exits 0 is_exact
aborted=$(($(read_topic orders -X isolation.level=read_uncommitted | wc -l) - $(committed)))
check "$aborted other records were aborted" [ "$aborted" -gt 0 ]
kafka_check_nodes
