#!/bin/bash
# `sluice consume | program` repeats the records that the program may not have processed.
root=$(cd "$(dirname "$0")/../.." && pwd)
[ $# = 0 ] || export SLUICE_BUILD=$1
. "$root/tests/script/node.bash"
node_start --limits off

next_record() { timeout 20 "$sluice" consume "$1" orders 2>/dev/null | head -n 1; }
# Appends the application's records to a file of that name, through a pipe. Sets $pid.
start_copy() {
    "$sluice" consume "$1" orders > >(cat >>"$work/$1") &
    pid=$!
}
lag() { "$sluice" -o json app describe "$1" | jq .behind.records; }

status "a stream" 0 "$sluice" stream create orders --shards 1
status "its records" 0 "$sluice" put orders <(seq 5000)

"$sluice" consume unread orders 2>"$work/err" | { until_ok 10 read -r -t 0 && sleep 2.5; }
check "the exit is reported" grep -q "will be delivered again" "$work/err"
"$sluice" consume buffered orders 2>/dev/null | { head -n 20 >/dev/null && sleep 2.5; }
"$sluice" consume discarded orders 2>/dev/null | head -n 1 >/dev/null
status "another record" 0 "$sluice" put orders <(echo 5001)
same "records in the pipe are repeated" 1 "$(next_record unread)"
check "so are those in a slow reader's buffer" [ "$(next_record buffered)" -le 21 ]
same "and those that a reader discards as it exits" 1 "$(next_record discarded)"

status "a split" 0 "$sluice" shard split orders 0
status "a record in a child" 0 "$sluice" put orders <(echo 5002)
start_copy copied
must "a reader gets past a closed shard" until_ok 10 grep -qsx 5002 "$work/copied"
check "an idle shard gets its checkpoint" until_prints 10 0 lag copied
for n in 5003 5004; do
    status "a new record" 0 "$sluice" put orders <(echo $n)
    must "it arrives" until_ok 10 grep -qx $n "$work/copied"
    kill "$pid"
    check "the command stops gracefully" wait "$pid"
    [ $n = 5004 ] || start_copy copied
done
check "a graceful restart repeats nothing" cmp <(seq 5004) "$work/copied"

checked "sluice consume into a pipe"
