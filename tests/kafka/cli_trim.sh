#!/bin/bash
# `sluice stream trim` deletes and counts exactly the compacted records that its options select.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test runs Sluice's command line"
    exit 77
fi
must "a node starts" kafka_up --nodes 1 --set lanes=1 --set time-scale=600

run() { must "sluice $*" exits 0 "$sluice" "$@"; }
put() { # KEY VALUE. The pause separates the arrival times.
    run put table --key "$1" <(echo "$2")
    sleep 0.01
}
values() { "$sluice" get table | paste -sd' '; }
has_values() { [ "$(values)" = "$1" ]; }
arrival_of() { "$sluice" get table --format json | jq "select(.data == \"$1\").time_ms"; }
compacted() { "$sluice" -o json stream describe table | jq .compaction.records; }
deleted() { "$sluice" -o json stream trim table "$@" | jq 'map(.deleted) | add'; }

run stream create table --retention forever --config cleanup.policy=compact,delete \
    --config min.compaction.lag.ms=0 --config max.compaction.lag.ms=1000
put a 1
put b 2
put a 3
put c 4
# Shard 1 gets every key.
run shard split table 0 --force --at 340282366920938463463374607431768211454
put d 5
put d 6
put e 7
must "the records are compacted" until_prints 60 "2 3 4 6 7" values
must "and all are in the copy" until_prints 60 5 compacted

check "an earlier time deletes nothing" [ "$(deleted --before 2020-01-01T00:00:00Z)" = 0 ]
check "so all records remain" has_values "2 3 4 6 7"
check "a later shard cannot go first" exits 1 "$sluice" stream trim table --shard 1 --all
check "with the reason" says "earlier shards"
check "which deletes nothing" has_values "2 3 4 6 7"
check "a time among them counts one" [ "$(deleted --before "$(arrival_of 3)")" = 1 ]
check "and keeps the newer records" until_ok 20 has_values "3 4 6 7"
check "a shard counts its own" [ "$(deleted --shard 0 --all)" = 2 ]
check "and keeps those of the next" until_ok 20 has_values "6 7"
check "an offset counts no absent record" [ "$(deleted --shard 1 --offset 2)" = 1 ]
check "and keeps the rest" until_ok 20 has_values 7

run stream create log
run put log <(echo 1)
run shard split log 0 --at 340282366920938463463374607431768211454
run put log --key k <(seq 2 4)
check "a later shard is trimmed" exits 0 "$sluice" stream trim log --shard 1 --offset 1
check "with a warning about the earlier one" says "warning: shard 0 has older records"
check "which keeps its records" [ "$("$sluice" get log | paste -sd' ')" = "1 3 4" ]
run stream trim log --shard 0 --all
check "a trim in order has no such warning" \
    [ "$("$sluice" stream trim log --shard 1 --offset 2 2>&1 | grep -c 'older records')" = 0 ]
check "and deletes its record" [ "$("$sluice" get log)" = 4 ]
kafka_check_nodes
