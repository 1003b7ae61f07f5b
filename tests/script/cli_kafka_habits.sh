#!/bin/bash
# Tests how `sluice` responds to the commands, options and values that Kafka users tend to type.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"

# prints STATUS PATTERN ARGUMENT...
prints() {
    status "${*:3}" "$1" "$sluice" "${@:3}"
    told "${*:3}" "$2"
}
no_warning() {
    status "$*" 0 "$sluice" "$@"
    same "warnings of $*" "" "$(grep warning "$work/err")"
}

node_start
prints 2 "sluice help stream" topic list
prints 2 "sluice help group" consumer-groups
prints 2 "did you mean '--shards'" stream create log --partitions 3
prints 2 "did you mean '--start oldest'" group reset billing --to-earliest
prints 2 "unknown option '--partitions'$" group list --partitions 3

no_warning stream create log --retention 3600000ms
prints 2 "did you mean '3600000ms'" stream update log --retention 3600000
prints 2 "write 'forever'" stream update log --retention -1
prints 2 "write 'unlimited'" stream update log --retention-size -1

no_warning stream create table --cleanup compact --min-compaction-lag 1h
prints 0 "retention has no effect" stream update table --retention 2d
prints 0 "retention has no effect" stream update table --retention-size 1GiB
prints 0 "compaction options have no effect" stream update log --min-compaction-lag 1h
no_warning stream create both --cleanup compact,delete --min-compaction-lag 1h --retention 2d
no_warning get table

prints 0 "write NAME=VALUE" put log --header source:web <(seq 3)
no_warning put log --header url=http://a.example --header seen <(seq 3)

no_warning get log --start 0
prints 0 "not an offset" get log --start 2
prints 0 "^log  *0  *6$" group reset billing --create --stream log --start latest
prints 2 "not an offset" group reset billing --start 2
same "the group has not moved" 6 "$("$sluice" -o json group lag billing | jq '.[0].offset')"

no_warning node list
told "no column for Kafka without its port" "REPLICAS$"
checked cli_kafka_habits
