#!/bin/bash
# Two of Kafka's VerifiableProducers and a VerifiableConsumer run while each node is killed and
# shards are split. One producer is idempotent, and the other never retries.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "Kafka is installed" kafka_java_ready
must "the server starts" kafka_up
must "the topic is created" kafka_tool 0 TopicCommand --create --topic v --partitions 2

start_tool() { # LOG CLASS ARGUMENT...
    in_background "$work/$1" "${java[@]}" "org.apache.kafka.tools.$2" \
        --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic v "${@:3}"
}
count() { grep -c "\"name\":\"$2\"" "$work/$1" || true; }
reached() { [ "$(count "$1" "$2")" -ge "$3" ]; }
advances() { until_ok 30 reached "$1" "$2" $(($(count "$1" "$2") + 300)); }
all_advance() {
    advances plain producer_send_success && advances idempotent producer_send_success &&
        advances consumer record_data
}
compare() { "$python" "$kafka_tests/verifiable.py" "$work"/{consumer,plain,idempotent}; }
compare_quietly() { compare &>/dev/null; }

printf '%s\n' enable.idempotence=true retries=2147483647 >"$work/idempotent.properties"
start_tool consumer VerifiableConsumer --group-id v --reset-policy earliest --verbose
producing=(VerifiableProducer --acks -1 --throughput 200 --repeating-keys 50)
start_tool plain "${producing[@]}" --value-prefix 1
producers=("$background_pid")
start_tool idempotent "${producing[@]}" --value-prefix 2 \
    --command-config "$work/idempotent.properties"
producers+=("$background_pid")
must "records flow" all_advance

if on_sluice; then
    for n in 1 2 3; do
        must "shard $((n - 1)) is split" exits 0 "$sluice" shard split v $((n - 1))
        must "node $n is killed" "$cluster" kill "$n" --dir "$dir"
        must "records flow without it" all_advance
        must "node $n restarts" "$cluster" start "$n" --dir "$dir"
    done
fi
kill "${producers[@]}"
wait "${producers[@]}" || true
until_ok 20 compare_quietly || true
check "no record is lost, duplicated or reordered" compare
check "the idempotent producer saw no error" [ "$(count idempotent producer_send_error)" -eq 0 ]
kafka_check_nodes
