#!/bin/bash
# Faust and Quix Streams recover a table from a compacted changelog that ends with a tombstone. Both
# wait until they have reached the changelog's last offset.
. "$(dirname "${BASH_SOURCE[0]}")/stream_tables.bash"

must "the frameworks are installed" frameworks_ready
must "the cluster starts" kafka_up
build_tables
for name in faust quix; do
    must "$name: only the last tombstone stays" until_ok 60 has_offsets $name '3 5 6 '
    must "$name: the table is recovered" run_application $name second 9 show
done
kafka_check_nodes
