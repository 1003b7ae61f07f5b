#!/bin/bash
# Tests the maximum of an on-demand stream and the reset of its peak: options, audit log and
# backup file.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$root/tests/script/node.bash"

start_empty() {
    [ -z "$node" ] || { kill "$node" && wait "$node"; }
    rm -rf "$work/data"
    node_start --auth on "$@"
    read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <"$work/data/administrator"
    export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
}
counts() { "$sluice" -o json stream "$1" s | jq -c '[.open_shards, .max_shards]'; }
update() { status "update ${*:2}" "$1" "$sluice" stream update s "${@:2}"; }

start_empty
status "a stream" 0 "$sluice" stream create s --mode on-demand --warm 6
update 2 --max-shards 10001
update 1 --max-shards 5
told "the reason" "needs 6 shards, which is above the maximum of 5"
same "a refusal changes nothing" '[6,null]' "$(counts describe)"
update 0 --max-shards 3 --warm 0 --reset-peak
check "the shards merge" until_prints 10 '[3,3]' counts explain
check "the audit log has the change" grep -rq 'max shards 3, reset peak' "$work/data/audit"
update 1 --warm 4
status "explain" 0 "$sluice" stream explain s
told "the maximum" "Maximum: 3 open shards"
told "the peak" "last 30 days: none recorded"
told "the merges" "above its maximum"

echo 'correct horse battery' >"$work/phrase"
status "a backup" 0 "$sluice" cluster backup "$work/backup" --passphrase-file "$work/phrase"
start_empty
status "a restore" 0 "$sluice" cluster restore "$work/backup" --passphrase-file "$work/phrase"
check "the maximum is restored" until_prints 10 '[3,3]' counts describe
update 0 --max-shards 0
check "the maximum is removed" until_prints 10 '[4,null]' counts explain

start_empty --shard-bytes-per-s 524288
status "too much warm throughput" 1 "$sluice" stream create s --mode on-demand --warm 5001
told "the reason" "needs more than 10000 shards"
status "a stream of small shards" 0 "$sluice" stream create s --mode on-demand --warm 3
told "it is warm from the start" "with 6 shards"

status "a provisioned stream" 0 "$sluice" stream create often --shards 1
for shards in 2 1 2 1 2 1 2 1 2 1; do
    status "a change of its shard count" 0 "$sluice" stream update often --shards $shards
done
status "the eleventh change" 1 "$sluice" stream update often --shards 2
told "the limit" "stream update: the shard count of stream often is limited to 10 changes"
status "its advice" 0 "$sluice" stream update often --limits off
status "the change after it" 0 "$sluice" stream update often --shards 2
checked cli_scaling
