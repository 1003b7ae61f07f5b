#!/bin/bash
# Tests the options of `sluice stream` for retention, compaction and partitions, `stream trim`, and
# these settings in a backup file.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"

described() { "$sluice" -o json stream describe "$1" | jq -c "$2"; }
settings() {
    described "$1" '[.retention_ms, .retention_hours, .retention_bytes, .cleanup, .distribution,
        .partitions, .topic_settings]'
}

node_start
status "a short retention" 0 "$sluice" stream create short --retention 90m --retention-size 1GiB
short='[5400000,2,1073741824,"delete","keys",1,{}]'
same "its settings" "$short" "$(settings short)"
status "a compacted stream" 0 "$sluice" stream create table --distribution kafka --shards 2 \
    --cleanup compact --retention 5m --tombstone-retention 1h
echo v | "$sluice" put table --key k
status "more shards without --force" 1 "$sluice" stream update table --shards 5
told "the refusal" 'deleted keys can return.*--force'
status "too many replicas" 1 "$sluice" stream update short --retention 2h --replicas 5
status "too many shards" 1 "$sluice" stream update short --retention 2h --shards 3
same "neither changes the retention" "$short" "$(settings short)"
status "a compacted stream with distribution auto" 1 "$sluice" stream create spread \
    --mode on-demand --distribution auto --cleanup compact
told "the refusal" 'use distribution keys'
status "a split without --force" 1 "$sluice" shard split table 0
status "more than twice the shards" 0 "$sluice" stream update table --shards 5 --force
table='[-1,1000000,-1,"compact","kafka",5,{"delete.retention.ms":"3600000"}]'
same "its settings" "$table" "$(settings table)"
status "it is described" 0 "$sluice" stream describe table
told "its retention" '^retention   forever$'
told "its partitions" '^partitions  5 (0 idle)$'
status "fewer shards" 1 "$sluice" stream update table --shards 4
status "on-demand mode" 1 "$sluice" stream update table --mode on-demand
status "trimming it" 1 "$sluice" stream trim table --all
told "the reason" "compacted"
status "an unknown policy" 2 "$sluice" stream update table --cleanup never
same "refusals change nothing" "$table" "$(settings table)"

status "a stream without expiry" 0 "$sluice" stream create log --retention forever
status "records" 0 "$sluice" put log --key k <(seq 10)
status "a trim without a position" 2 "$sluice" stream trim log
status "an offset without a shard" 2 "$sluice" stream trim log --offset 4
status "an offset past the end" 1 "$sluice" stream trim log --shard 0 --offset 11
status "an unknown shard" 1 "$sluice" stream trim log --shard 7 --all
status "an earlier time" 0 "$sluice" stream trim log --before 2020-01-01T00:00:00Z
same "nothing is deleted" 10 "$(described log .records)"
status "an offset inside a batch" 0 "$sluice" stream trim log --shard 0 --offset 4
told "the count" "deleted 4 records"
same "the rest is readable" "$(seq 5 10)" "$("$sluice" get log)"
status "a split" 0 "$sluice" shard split log 0
same "partitions and bases" '[[0,0],[0,10],[1,0]]' \
    "$("$sluice" -o json shard list log | jq -c 'map([.partition, .base_offset])')"
status "all records" 0 "$sluice" stream trim log --all
same "none is left" 0 "$(described log .records)"

status "two migrations, of which one is finished" 0 python3 -B -c \
    'import migrating as m; m.create("moving", 1); m.create("moved", 1); m.finish("moved")'
status "a put to the other" 1 "$sluice" put moving <<<record
told "the reason" "is being migrated"
same "its metric" "sluice_streams_migrating 1" \
    "$(curl -s --noproxy '*' "http://$admin/metrics" | grep ^sluice_streams_migrating)"

export SLUICE_SECRET="a passphrase for this test"
status "a backup" 0 "$sluice" cluster backup "$work/backup"
kill "$node" && wait "$node"
status "the trim is audited" 0 grep -r 'TrimStream.*shard 0 before offset 4' "$work/data/audit"
status "and so is the finish" 0 grep -r 'MigrateStream.*moved.*finish' "$work/data/audit"
rm -r "$work/data"
node_start
status "a restore" 0 "$sluice" cluster restore "$work/backup"
same "the restored retention" "$short" "$(settings short)"
same "the restored compacted stream" "$table" "$(settings table)"
same "the restored stream without expiry" -1 "$(described log .retention_ms)"
same "the restored migration" '["test",{}]' \
    "$(described moving '[.migrating_from, .topic_settings]')"
status "compaction ends" 0 "$sluice" stream update table --cleanup delete --yes
same "the stored retention applies" 300000 "$(described table .retention_ms)"
checked cli_topics
