#!/bin/bash
# A Kafka Streams word count restarts without its local state, and restores it from the changelog.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "Kafka is installed" kafka_java_ready
must "the server starts" kafka_up
must "the input topic is created" kafka_tool 0 TopicCommand --create --topic text --partitions 2

write() { printf '%s\n' "$@" | timeout 60 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -t text; }
counts_are() {
    [ "$(read_topic counts -K= | tac | sort -s -u -t= -k1,1 | paste -sd' ')" = "$1" ]
}
repartition_is_purged() {
    local left
    left=$(read_topic words-KSTREAM-AGGREGATE-STATE-STORE-0000000003-repartition) && [ -z "$left" ]
}

must "two lines are written" write 'to be or' 'not to be'
in_background "$work/first.log" "${java[@]}" WordCount "$work/first-state"
must "their words are counted" until_ok 30 counts_are 'be=2 not=1 or=1 to=2'
check "Streams deletes the records that it has processed" until_ok 20 repartition_is_purged
kill "$background_pid"
must "the application stops" ends_with 143 30 "$background_pid"

if on_sluice; then
    must "the cluster stops" "$cluster" down --dir "$dir"
    must "the cluster restarts" kafka_up
fi
must "another line is written" write 'let it be'
in_background "$work/second.log" "${java[@]}" WordCount "$work/second-state"
check "counting continues" until_ok 30 counts_are 'be=3 it=1 let=1 not=1 or=1 to=2'
check "the state came from the changelog" grep -q '^restored [1-9].*changelog' "$work/second.log"
kafka_check_nodes
