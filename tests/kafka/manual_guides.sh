#!/bin/bash
# Runs the examples of the manual's pages on transactions, groups, zones, compaction, on-demand
# streams, topics and Kafka's permissions.
. "$(dirname "${BASH_SOURCE[0]}")/manual.bash"

start_invoices() { in_background invoices.log "$python" invoices.py invoicing-1; }
put_orders() { seq -f '{"id": %g, "price": 4, "quantity": 3}' "$1" "$2" | sluice put orders; }
invoiced() { sluice get invoices | jq .order; }
stored_invoices() { read_topic invoices -X isolation.level=read_uncommitted | wc -l; }

must "the Python clients are installed" kafka_python_ready
must "three nodes start" kafka_up --set 'zone=eu-west-{N}a'

page=clients/transactions.md
block python 1 >invoices.py
must "transactions: the streams" run_block 1
start_invoices
must "the invoice is written" until_prints 20 "$(block text 1)" sluice get invoices
check "transactions: the operator's commands" run_block 2
stop "$background_pid"

sed 's/producer.commit_transaction()/producer.flush(); os._exit(9)/' invoices.py >crash.py
must "another order arrives" put_orders 2 2
must "the program crashes before its commit" exits 9 "$python" crash.py invoicing-1
check "its invoice is stored" until_prints 5 2 stored_invoices
check "but hidden" [ "$(invoiced)" = 1 ]
start_invoices
must "more orders arrive" put_orders 3 500
check "each order has one invoice" until_prints 20 "$(seq 500)" invoiced
stop "$background_pid"

page=streams/zones.md
check "zones: the commands" run_block 1
check "both read every order" [ "$(wc -l <out)" = 1000 ]

page=clients/kafka-groups.md
must "a group exists" exits 0 sluice group reset billing --create --stream orders --offsets 0:120
check "groups: the commands" run_block 1
check "groups: the retention" run_block 2

page=streams/compaction.md
must "compaction: the commands" run_block 1
check "the newest prices remain" until_prints 30 "$(block text 1)" sluice get prices

page=streams/on-demand.md
check "on-demand streams: the commands" run_block 1
kafka_check_nodes
must "the nodes stop" exits 0 "$cluster" down --dir "$dir"

page=clients/kafka.md dir=$work/secure
must "a node with authentication starts" kafka_up_secure --nodes 1
must "topics: the commands" run_block 2
must "permissions: the commands" run_block 1
billing=(kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -X security.protocol=SASL_SSL
    -X "ssl.ca.location=$SLUICE_CA" -X sasl.mechanism=SCRAM-SHA-512
    -X "sasl.username=$(sed -n 's/.*AWS_ACCESS_KEY_ID=//p' out)"
    -X "sasl.password=$(sed -n 's/.*AWS_SECRET_ACCESS_KEY=//p' out)")
echo espresso >order
must "the user writes" exits 0 "${billing[@]}" -P -t orders order
check "and joins the group" exits 0 "${billing[@]}" -G billing -o beginning -e orders
check "and reads" says '^espresso$'
kafka_check_nodes
