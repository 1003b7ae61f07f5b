#!/bin/bash
# Every command of kafka-transactions.sh. Sluice only: Kafka's `abort` affects just one partition.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "Kafka is installed" kafka_java_ready
must "the clients are installed" kafka_python_ready
must "the server starts" kafka_up
tool() { kafka_tool 0 TransactionsCommand "$@"; }
prints() { tool "${@:2}" && says "$1"; }
abandon() { exits 0 "$python" "$kafka_tests/open_transaction.py" "$@"; }
count_delays() { "$sluice" -o json stream describe t | jq '.delays | length'; }

must "a topic" exits 0 "$sluice" stream create t --shards 2
must "records" kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -t t -p 0 < <(seq 7)
must "a transaction" abandon first t
producer=$("$sluice" -o json transaction describe first | jq -r .producer_id)
check "list" prints "^first\s+[1-3]\s+$producer\s+Ongoing" list
check "describe" prints 'first.*Ongoing\s+900000.*t-[01],t-[01]' describe --transactional-id first
check "describe-producers" prints "^$producer\s.*\s7\s*$" describe-producers --topic t --partition 0
leader=$(kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -L -J -t t | jq '.topics[0].partitions[0].leader')
for scope in --topic=t "--broker-id=$leader"; do
    check "find-hanging $scope" prints '^Topic' find-hanging "$scope" --max-transaction-timeout 0
    check "finds none, since the coordinator knows it" [ "$(wc -l <"$work/out")" = 1 ]
done
check "abort" tool abort --topic t --partition 0 --start-offset 7
check "ends it in both partitions" until_prints 10 0 count_delays

must "another transaction" abandon second t
check "forceTerminateTransaction" tool forceTerminateTransaction --transactionalId second
check "ends it" until_prints 10 0 count_delays
check "neither has left a record" cmp <(seq 7) <("$sluice" get t)
kafka_check_nodes
