#!/bin/bash
# After an upgrade, Faust and Quix Streams recover tables whose last tombstone the third release has
# removed. Faust ignores the marker at that offset, so it needs one more record.
past=$("$(dirname "${BASH_SOURCE[0]}")/../integration/released" \
    f3b3ac6a28b1be7ce487a120580ece75e60a3778) || exit
. "$(dirname "${BASH_SOURCE[0]}")/stream_tables.bash"

must "the frameworks are installed" frameworks_ready
cluster=$past/deploy/cluster must "the release starts" kafka_up
build_tables
for name in faust quix; do
    must "$name: the release removes the last tombstone" until_ok 60 has_offsets $name '3 5 '
done
must "the release stops" exits 0 "$past/deploy/cluster" down --dir "$dir"
must "the upgraded nodes start" exits 0 "$cluster" up --dir "$dir"
must "and serve Kafka clients" until_ok 30 lists_brokers 3
must "a tombstone is appended for Faust" kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -Z -K : \
    -t "${changelog[faust]}" <<<'"unused":'
for name in faust quix; do
    must "$name: the table is recovered" run_application $name second 9 show
done
kafka_check_nodes
