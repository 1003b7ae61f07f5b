#!/bin/bash
# The CLI marks consistent restore points, warns about the others, and selects with --consistent.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

mkdir "$work/store"
url=file://$work/store/a
echo "a passphrase for the test" >"$work/passphrase"
start_node() { kafka_up --nodes 1 --set lanes=1 --set store-directory="$work/store"; }
restore() { "$sluice" cluster restore "$url" --passphrase-file "$work/passphrase" "$@"; }
find_point() { "$sluice" -o json store points --limit 1000 | jq -er ".points | $1"; }
take_consistent_point() { "$sluice" store point && find_point 'last.consistent'; }
warning="warning: the restore point can have parts of Kafka transactions"
has_no_warning() { ! says "$warning" &>/dev/null; }

must "the clients are installed" kafka_python_ready
must "a node starts" start_node
must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file "$work/passphrase"
must "a topic is created" exits 0 "$sluice" stream create orders --distribution kafka --shards 2
must "a transaction begins" exits 0 "$python" "$kafka_tests/open_transaction.py" id orders
must "a point is consistent" until_ok 60 exits 0 take_consistent_point
must "the topic is deleted" exits 0 "$sluice" stream delete orders
must "which takes another kind of point" until_ok 60 exits 0 find_point 'last.consistent | not'
unmarked=$(find_point 'map(select(.consistent | not)) | last.time')
marked=$(find_point "map(select(.consistent and .time < \"$unmarked\")) | last.time")

check "the points are listed" exits 0 "$sluice" store points
check "with the mark" says "^$marked .* all +yes "
check "the marked point is verified" exits 0 "$sluice" store verify --at "$marked"
check "without a warning" has_no_warning
check "the other one is intact too" exits 0 "$sluice" store verify --at "$unmarked"
check "but has a warning" says "$warning"
check "--consistent excludes --stream" exits 2 restore --consistent --stream orders

must "the cluster is lost" exits 0 "$cluster" down --dir "$dir"
dir=$work/new
must "a new one starts" start_node
check "the unmarked point can be restored" exits 0 \
    restore --at "$unmarked" --dry-run --partial-transactions
check "with a warning" says "$warning"
check "but not by default" exits 0 restore --at "$unmarked" --dry-run
check "which takes the marked one" says "^restore point: $marked"
check "and names both" says "point of $marked instead of that of $unmarked"
check "--consistent needs a marked point" exits 1 restore --consistent --at "2h ago"
check "and reports that" says "no consistent restore point"
check "--consistent restores" exits 0 restore --consistent --at "$unmarked" --read-only
check "the marked point" says "^restore point: $marked"
check "and does not warn" has_no_warning
kafka_check_nodes
