#!/bin/bash
# A word count with Flink's exactly-once Kafka sink is exact, although it and each node are killed.
# Usage: tests/registry/kafka_flink.sh [INCREMENTING | POOLING]   (how Flink names transactions)
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/exactly_once.bash"

naming=${1:-INCREMENTING}

start_application() {
    local latest
    latest=$(find "$work/checkpoints" -name _metadata -printf '%T@ %h\n' | sort -n | tail -n 1)
    in_background "$work/application.log" "${java[@]}" WordCount "$naming" "$work/checkpoints" \
        ${latest:+"${latest#* }"}
}

mkdir "$work/checkpoints"
start_server
must "Flink is installed" java_ready flink
run_on_words
check_output < <(count_words)
