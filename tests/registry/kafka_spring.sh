#!/bin/bash
# A transactional listener of Spring Kafka copies a topic exactly, through rollbacks and kills.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/exactly_once.bash"

output=copy
start_application() { in_background "$work/application.log" "${java[@]}" Copier; }

start_server
must "Spring Kafka is installed" java_ready spring
run_on_words
check_output <"$work/words"
