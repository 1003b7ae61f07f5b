#!/bin/bash
# `sluice node list` shows the advertised addresses, and warns about a missing or shared one.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test changes the settings of Sluice's nodes"
    exit 77
fi

addresses_are() { [ "$("$sluice" -o json node list | jq -r 'map(.kafka) | join(",")')" = "$1" ]; }
list_matches() { grep -q -- "$1" <<<"$("$sluice" node list 2>&1)"; }
no_warning() { ! list_matches warning; }
# restart_with SED_SCRIPT: edits the settings of node 3.
restart_with() {
    exits 0 "$cluster" stop 3 --dir "$dir" && sed -i "$1" "$dir/node-3/config" &&
        exits 0 "$cluster" start 3 --dir "$dir"
}

must "the cluster starts" kafka_up
first=${KAFKA_BOOTSTRAP_SERVERS%%,*}
check "JSON has the addresses" addresses_are "$KAFKA_BOOTSTRAP_SERVERS"
check "the table has them" list_matches "^1 .* $first$"
check "there is no warning" no_warning
must "node 3 takes the address of node 1" restart_with "\$a kafka-advertise = $first"
check "the shared address is reported" until_ok 10 list_matches "nodes 1 and 3 advertise the same"
must "node 3 restarts without the port" restart_with '/^kafka/d'
check "the missing port is reported" until_ok 10 list_matches "node 3 has no Kafka port"
kafka_check_nodes
