#!/bin/bash
# A Kafka Streams word count with exactly_once_v2 is exact, although it and each node are killed.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/exactly_once.bash"

# Without a cache, each word has one result. A static member restarts without a session timeout.
start_application() {
    in_background "$work/application.log" "${java[@]}" WordCount "$work/state" \
        processing.guarantee=exactly_once_v2 statestore.cache.max.bytes=0 \
        commit.interval.ms=1000 group.instance.id=words
}

start_server
run_on_words
check_output < <(count_words)
