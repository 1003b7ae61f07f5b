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
check "the pages" env CONSOLE_MODULES="$COMPAT_MODULES" CONSOLE_CHROMIUM="$chromium" \
    "$node" "$repo/tests/console/transactions.mjs" \
    "$python" "$kafka_tests/open_transaction.py" "$MARKUP" orders
check "readers continue" until_prints 10 later "$sluice" get orders
kafka_check_nodes
