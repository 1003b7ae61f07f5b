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

"$sluice" consume filed orders --batch 1 >"$work/filed" &
pid=$!
check "small batches reach a file" until_ok 20 grep -qx 5004 "$work/filed"
check "a file gets its checkpoint" until_prints 10 0 lag filed
kill "$pid" && wait "$pid"
check "and each record once" cmp <(seq 5004) <(sort -n "$work/filed") # the children have no order

# Each batch exceeds the pipe's capacity, and the reader waits until the command is stopping.
status "many shards" 0 "$sluice" stream create wide --shards 8
status "their records" 0 "$sluice" put wide <(seq -f %020000g 400)
"$sluice" consume slow wide --batch 10 > >(
    until_ok 10 read -r -t 0 && sleep 2 && touch "$work/blocked"
    until_ok 20 grep -q "shutdown is waiting" "$work/err"
    cat >"$work/slow"
) 2>"$work/err" &
pid=$!
must "the pipe fills" until_ok 15 test -e "$work/blocked"
kill "$pid"
check "the command stops behind a slow reader" wait "$pid"
printed=$(wc -l <"$work/slow")
check "the stop waits for one batch, not $printed records" [ "$printed" -le 20 ]
check "only printed records are checkpointed" until_prints 10 $((400 - printed)) lag slow

checked "sluice consume into a pipe"
