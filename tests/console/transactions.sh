#!/bin/bash
# The console in a browser lists, describes and aborts a Kafka transaction.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

chromium=$(command -v chromium) || { say "skipped: chromium is not installed"; exit 77; }
must "Node.js is installed" node_ready
must "the clients are installed" kafka_python_ready
must "a node starts" kafka_up --nodes 1

export SLUICE=$sluice MARKUP='<img src=x>/?#%&"'
must "a stream" exits 0 "$sluice" stream create orders --shards 2 --distribution kafka
must "a transaction" exits 0 "$python" "$kafka_tests/open_transaction.py" "$MARKUP" orders billing
must "a later record" "$sluice" put orders <<<later
"$sluice" consume waiting orders >/dev/null 2>&1 &
started_pids+=($!)
is_undecided() { "$sluice" -o json "$@" | jq -e '.behind | .records == 0 and .undecided == 3'; }
check "an application shows the records that wait" until_ok 20 is_undecided app describe waiting
must "a group" exits 0 "$sluice" group reset audit --create --stream orders --start oldest
check "so does a group" until_ok 20 is_undecided group describe audit
has_metric() { curl -fsS "$ADMIN_ENDPOINTS/metrics" | grep -E "^sluice_$1_undecided_records.* 3$"; }
check "and their metrics" until_ok 20 has_metric application
check "also the group's" until_ok 30 has_metric kafka_group
kill "$!"
check "the pages" env CONSOLE_MODULES="$COMPAT_MODULES" CONSOLE_CHROMIUM="$chromium" \
    "$node" "$repo/tests/console/transactions.mjs" \
    "$python" "$kafka_tests/open_transaction.py" "$MARKUP" orders
check "readers continue" until_prints 10 later "$sluice" get orders
kafka_check_nodes
