#!/bin/bash
# Kafka's TransactionalMessageCopier copies a topic exactly, through random aborts and kills.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/exactly_once.bash"

# The copier exits at the end of its input, so its transactions are small until the last kill. It
# reads its offset before it fences its predecessor, so a restart can wait for the timeout.
output=copy transaction_size=5
start_application() {
    in_background "$work/application.log" "${java[@]}" \
        org.apache.kafka.tools.TransactionalMessageCopier --broker-list "$KAFKA_BOOTSTRAP_SERVERS" \
        --input-topic "$input" --input-partition 0 --output-topic "$output" \
        --consumer-group copier --transactional-id copier --enable-random-aborts \
        --transaction-size "$transaction_size" --transaction-timeout 20000
}
print_records() { seq 100000 | awk '{ print $1 % 20 "=" $1 }'; }

start_server
must "the input is written" "${write_input[@]}" -p 0 < <(print_records)
run_with_kills
kill_application
transaction_size=5000
start_application
must "the copier finishes" ends_with 0 60 "$background_pid"
check_output < <(print_records)
