#!/bin/bash
# Replays public bug reports about transactions with Kafka's Java client.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

apache_properties+=(transaction.abort.timed.out.transaction.cleanup.interval.ms=300)
must "Kafka is installed" kafka_java_ready
must "the server starts" kafka_up
cp "$kafka_tests/transaction_reports.txt" "$work/scenarios"
on_sluice || sed -i '/^# Sluice only/,$d' "$work/scenarios"
program 60 "${java[@]}" TransactionReports "$work/scenarios"
kafka_check_nodes
