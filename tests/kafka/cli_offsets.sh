#!/bin/bash
# `sluice` shows and seeks the same partitions and offsets as kcat, across splits, merges, trims,
# compaction, a restore and the loss of a node.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test runs Sluice's command line"
    exit 77
fi
mkdir "$work/store"
echo "a passphrase for the test" >"$work/passphrase"
must "three nodes start" kafka_up --set lanes=1 --set store-directory="$work/store" \
    --set time-scale=60

run() { must "sluice $*" exits 0 "$sluice" "$@"; }
prints() { diff <(echo "$1") <(printf '%s\n' "$(<"$work/out")"); }
written=0
put() { # STREAM COUNT: distinct values, whose positions are appended to $work/STREAM.put
    seq $((written + 1)) $((written + $2)) >"$work/lines"
    written=$((written + $2))
    run put "$1" "$work/lines" --kafka-offsets
    sort -n "$work/out" | cut -f2 | paste - "$work/lines" >>"$work/$1.put"
}
by_kcat() { read_topic "$1" -f '%p:%o\t%s\n' "${@:2}"; }
by_get() { "$sluice" get "$1" --kafka-offsets "${@:2}"; }
same_set() { diff <(sort "$1") <(sort "$2"); }
# agrees STREAM: all records, and each partition in order.
agrees() {
    local partition count
    count=$("$sluice" -o json stream describe "$1" | jq .partitions)
    by_kcat "$1" >"$work/kcat"
    [ -s "$work/kcat" ] && same_set "$work/kcat" <(by_get "$1") || return 1
    for ((partition = 0; partition < count; partition++)); do
        diff <(grep "^$partition:" "$work/kcat") <(by_get "$1" --partition "$partition") || return 1
    done
}
# finds_each STREAM: a seek to each record of $work/kcat returns it, without a warning.
finds_each() {
    local line position
    while read -r line; do
        position=${line%%$'\t'*}
        exits 0 "$sluice" get "$1" --kafka-offsets --partition "${position%:*}" \
            --offset "${position#*:}" --limit 1 && prints "$line" || return 1
        ! grep warning "$work/err" || return 1
    done <"$work/kcat"
}
has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }

# ---- splits and merges ----
run store set "file://$work/store" --passphrase-file "$work/passphrase"
run stream create orders --shards 2 --limits off --retention 7d
run consumer register orders pushed
in_background "$work/followed" "$sluice" get orders --kafka-offsets --partition 1 --follow
readers=("$background_pid")
in_background "$work/pushed" "$sluice" tail orders --consumer pushed --start oldest --kafka-offsets
readers+=("$background_pid")
in_background "$work/consumed" "$sluice" consume printing orders --kafka-offsets
readers+=("$background_pid")
in_background "$work/piped" "$sluice" consume piping orders --kafka-offsets --gather 0 -- cat
readers+=("$background_pid")
put orders 10
run shard merge orders 0 1 # partition 1 becomes idle
put orders 4
run shard split orders 2 # and is continued by a shard that is not the child of its last one
put orders 10
check "get agrees with kcat" agrees orders
check "so does put" same_set "$work/kcat" "$work/orders.put"
check "each record is found by its offset" finds_each orders
for reader in pushed consumed piped; do
    must "all records are $reader" until_ok 20 has_lines "$work/$reader" 24
    check "with kcat's positions" same_set "$work/kcat" "$work/$reader"
done
check "--follow passes an idle period" \
    until_prints 10 "$(grep ^1: "$work/kcat")" cat "$work/followed"
kill "${readers[@]}"
end=$(grep -c ^1: "$work/kcat")
run -o json stream describe orders --partitions
check "describe shows the chain" jq -e --argjson last "$end" \
    'map(select(.partition == 1)) | map(.shard) == [1, 4] and .[0].first == 0
        and .[0].next == .[1].first and .[1].next == $last' "$work/out"

# ---- formats ----
run get orders --format json
check "JSON has only the fields that a released put accepts" jq -se \
    'all(keys == ["data", "key", "offset", "sequence", "shard", "time_ms"])' "$work/out"
run get orders --format json --kafka-offsets
cp "$work/out" "$work/export"
check "the option adds the position" same_set "$work/kcat" \
    <(jq -r '"\(.partition):\(.kafka_offset)\t\(.data)"' "$work/export")
run stream create copy
run put copy "$work/export" --format json
check "put imports such lines" same_set <(cut -f2 "$work/kcat") <("$sluice" get copy)
run stream create topic --shards 2 --distribution kafka
put topic 5
run get topic --format json
check "a topic's JSON has the position without the option" same_set "$work/topic.put" \
    <(jq -r '"\(.partition):\(.kafka_offset)\t\(.data)"' "$work/out")

# ---- bad input ----
run get orders --partition 1 --offset "$end"
check "the end has no records" prints ""
check "a later offset fails" exits 1 "$sluice" get orders --partition 1 --offset $((end + 1))
check "with the end" says "partition 1 of stream 'orders' ends at offset $end"
check "so does another partition" exits 1 "$sluice" get orders --partition 2
check "with the range" says "its partitions are 0 to 1"
for options in "--offset 1" "--partition 0 --shard 0" "--partition 0 --offset 1 --start oldest" \
    "--partition -1" "--partition 0 --offset x"; do
    read -ra words <<<"$options"
    check "$options is a usage error" exits 2 "$sluice" get orders "${words[@]}"
done
run get orders --partition 1 --start latest
check "latest skips all of its shards" prints ""

# ---- removed records ----
run stream trim orders --shard 2 --offset 2
first=$(grep -c ^0: <(head -10 "$work/orders.put"))
run get orders --kafka-offsets --partition 0 --offset "$first" --limit 1
check "a trimmed offset yields the next record" \
    prints "$(grep -P "^0:$((first + 2))\t" "$work/kcat")"
check "with a warning" says "no record at offset $first; starting at $((first + 2))"

run stream create table --config cleanup.policy=compact --config min.compaction.lag.ms=0 \
    --config max.compaction.lag.ms=1000
printf '%s\n' a:1 b:2 a:3 c:4 a:5 >"$work/lines"
must "kcat writes versions of keys" kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -t table -K: -l "$work/lines"
must "they are compacted" until_prints 60 $'0:1\t2\n0:3\t4\n0:4\t5' by_kcat table
check "get agrees with kcat" agrees table
check "each live record is found" finds_each table
run get table --kafka-offsets --partition 0 --offset 2 --limit 1
check "a compacted offset yields the next record" prints $'0:3\t4'
check "with a warning" says "no record at offset 2; starting at 3"
first_and_next() {
    { "$sluice" -o json stream describe table --partitions && "$sluice" -o json shard list table; } |
        jq -c '[.[0].first, .[0].next]' | uniq
}
run key create --alias alias/table
run stream encrypt table alias/table
run key disable alias/table
check "an unreadable copy leaves the first offset unknown" until_prints 60 '[null,5]' first_and_next
run key enable alias/table
check "until it is readable again" until_prints 60 '[0,5]' first_and_next

# ---- a restore, and the loss of a node ----
run stream create restored --retention 7d
put restored 3
run stream delete restored
run cluster restore "file://$work/store" --stream restored
put restored 2
check "offsets continue after an undeletion" diff <(seq -f 0:%g 0 4) <(cut -f1 "$work/restored.put")
check "get agrees with kcat" agrees restored
# The paused backup misses a restore and a deletion, so it does not know where the stream ended.
run stream delete restored
run store point
run store pause
run cluster restore "file://$work/store" --stream restored --force
run stream delete restored --force
run cluster restore "file://$work/store" --stream restored --force
check "a restore with an unknown end announces a jump" grep -q 'offsets jump' "$work/out"
run store resume
put restored 2
check "its offsets jump" grep -qP '^0:\d{13}\t' "$work/restored.put"
must "a node stops" exits 0 "$cluster" stop 1 --dir "$dir"
check "get agrees with kcat" agrees restored
check "so does put" same_set "$work/kcat" "$work/restored.put"
check "each record is found" finds_each restored
run get restored --kafka-offsets --partition 0 --offset 1000 --limit 1
check "an offset in the gap yields the next record" prints "$(sed -n 6p "$work/kcat")"
must "the node starts" exits 0 "$cluster" start 1 --dir "$dir"
kafka_check_nodes
