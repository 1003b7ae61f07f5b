#!/bin/bash
# On a terminal, commands count the records that they would delete, and ask. With a backup, they
# print the command that undoes them.
network=own
# shellcheck source=tests/integration/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

url=file://$work/store/p
mkdir "$work/store"
echo "a passphrase for this test" >"$work/passphrase"
must "three nodes start" cluster_up "$work/cluster" --nodes 3 --workers 0 --set lanes=1 \
    --set tls=off --set limits=off --set store-directory="$work/store"

# answer TEXT STATUS ARGUMENT...: `sluice` has that status on a terminal, where TEXT is typed.
answer() {
    exits "$2" python3 "$repo/tests/lib/on_terminal.py" "$1" "$sluice" "${@:3}"
}
asked() { grep -qF '[y/N]' "$work/out" "$work/err"; }
unasked() { "$@" && ! asked; }
has() { [ "$("$sluice" get "$1" | wc -l)" = "$2" ]; }
stream_is() { "$sluice" -o json stream describe "$1" | jq -e "$2" >/dev/null; }
fill() {
    "$sluice" stream create "$1" --shards 2 --retention 365d && seq "$2" | "$sluice" put "$1"
}
# logs OPERATION MEMBERS: calls the Logs API for a log stream of the group "app".
logs() {
    curl -fsS -o /dev/null --aws-sigv4 aws:amz:us-east-1:logs \
        --user "${AWS_ACCESS_KEY_ID:-test}:${AWS_SECRET_ACCESS_KEY:-test}" \
        -H 'Content-Type: application/x-amz-json-1.1' -H "X-Amz-Target: Logs_20140328.$1" \
        -d "{\"logGroupName\": \"app\", \"logStreamName\": \"s\" ${2:-}}" \
        "${KINESIS_ENDPOINTS%%,*}/"
}
# undo: runs the command that the last one has printed.
undo() {
    local words
    read -ra words < <(sed -n 's/^To undo this.*: sluice //p' "$work/out" "$work/err")
    exits 0 "$sluice" "${words[@]}"
}

must "a stream is filled" fill orders 1200
check "a deletion is declined" answer n 1 stream delete orders
check "after a count" says 'deletes stream orders with 1,200 records'
check "and a warning" says 'cannot be undone, because the cluster has no continuous backup'
check "a trim is declined by default" answer "" 1 stream trim orders --all
check "after a count" says 'deletes 1,200 records of stream orders'
check "a shorter retention is declined" answer no 1 stream update orders --retention 12m
check "minutes are explained" says '12m means 12 minutes, not months'
check "after a count" says 'for 12 minutes deletes 0 records of stream orders now, out of 1,200'
check "a size limit is declined" answer n 1 stream update orders --retention-size 1KiB
check "after an estimate" says 'up to 1KiB per partition deletes about [0-9,]+ records'
check "compaction is declined" answer n 1 stream update orders --cleanup compact
check "nothing has changed" stream_is orders '.records == 1200 and .retention_hours == 8760 and
    .retention_bytes < 0 and .cleanup == "delete"'
check "a longer retention needs no answer" unasked answer n 0 stream update orders --retention 400d
check "nor does --yes" unasked answer n 0 stream update orders --retention 300d --yes
check "nor a script" unasked exits 0 "$sluice" stream update orders --retention 200d
check "a missing stream is reported" unasked answer y 1 stream delete order
must "a log group is created" exits 0 "$sluice" logs create app
check "an empty one needs no answer" unasked answer n 0 logs update app --retention 30
must "it gets a log stream" logs CreateLogStream
must "and an event" logs PutLogEvents \
    ", \"logEvents\": [{\"timestamp\": $(date +%s)000, \"message\": \"m\"}]"
check "its shorter retention is declined" answer n 1 logs update app --retention 7
check "after a count" says 'deletes 0 records of log group app now, out of 1'
check "so is its deletion" answer n 1 logs delete app
check "after a count" says 'deletes log group app with 1 record\.'
check "there is no point without a backup" exits 1 "$sluice" store point
check "which it says" says 'no continuous backup'

must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file "$work/passphrase"
check "a point is taken" exits 0 "$sluice" store point
check "and its time printed" says '^20[0-9-]+T[0-9:]+\.[0-9]{3}Z$'

must "a new stream is filled" fill recent 500
check "its deletion is accepted" answer y 0 stream delete recent
check "with a promise" says 'The backup can undo this for 72 hours'
check "the printed command undoes it" undo
check "for all records" has recent 500
check "--force needs no answer" unasked answer n 0 stream delete recent --force

seq 34 | "$sluice" put orders
check "a trim is accepted" answer yes 0 stream trim orders --all
check "after a count" says 'deletes 1,234 records'
check "the records are deleted" has orders 0
check "the printed command undoes it" undo
check "for all records" has orders 1234

check "a script must confirm minutes" exits 1 "$sluice" stream update orders --retention 12m
check "with --yes" says 'use --yes'
check "it shortens the retention" exits 0 "$sluice" stream update orders --retention 12m --yes
check "the printed command undoes it" undo
check "with the setting" stream_is orders '.retention_hours == 4800 and .records == 1234'

check "a group's reset takes a point" exits 0 \
    "$sluice" group reset g --create --stream orders --start oldest
check "and prints its time" says "sluice cluster restore $url --at 20"
offsets_are() { [ "$("$sluice" -o json group lag g | jq -c '[.[].offset]')" = "$1" ]; }
set_offsets() { exits "$1" "$sluice" group reset g --stream orders --offsets "$2"; }
check "its offsets are set" set_offsets 0 1:9,0:7
check "a malformed list is refused" set_offsets 2 0:1,1
check "so is a missing partition" set_offsets 1 0:1,2:0
check "and an offset past the end" set_offsets 1 1:1,0:9000000000000000
check "with its partition" says "partition 0 of stream 'orders' ends at offset"
check "they set no other offset" offsets_are '[7,9]'
check "the group is reset" exits 0 "$sluice" group reset g --start latest
check "the printed command undoes it" undo
check "for both partitions" offsets_are '[7,9]'
check "the group is deleted" exits 0 "$sluice" group delete g
check "the printed command undoes it" undo
check "for both partitions" offsets_are '[7,9]'

check "a log group is deleted" answer y 0 logs delete app
check "after a point" says "sluice cluster restore $url --at 20.* --passphrase-file FILE$"
check "its name is free" exits 0 "$sluice" logs create app

check "a window needs a unit" exits 2 "$sluice" store set "$url" --recovery-window 7
check "a shorter window is declined" answer n 1 store set "$url" --recovery-window 0
check "after a count" says 'from 72 to 0 hours gives up [1-9][0-9]* restore points now'
check "so is a shorter default" answer n 1 store set "$url" --keep-deleted 0
check "after a count" says 'from 72 to 0 hours and gives up [1-9][0-9]* restore points now'
check "also of the streams" says 'deleted streams for 0 hours gives up 1 of them now'
check "a longer one needs no answer" unasked answer n 0 store set "$url" --recovery-window 7d
check "nor does --yes" unasked answer n 0 store set "$url" --keep-deleted 0 --yes
must "another stream is filled" fill brief 20
check "it is deleted" answer y 0 stream delete brief
check "with the window's promise" says 'The backup can undo this for 168 hours'
check "the printed command undoes it" undo
check "for all records" has brief 20
must "deleted streams are kept again" exits 0 "$sluice" store set "$url" --keep-deleted 72h

check "a handover is declined" answer n 1 store hand-over
check "after a warning" says 'can be stored twice. Stop the producers first'

must "the store is paused" exits 0 "$sluice" store pause
seq 6 | "$sluice" put orders
must "a stream is filled meanwhile" fill unsaved 5
check "a forced trim goes on" exits 0 "$sluice" stream trim unsaved --all --force
check "with a warning" says 'warning: .*paused'
check "an answer does not waive the backup" answer y 1 stream delete orders
check "after a warning" says 'may lack the latest records, because the object store is paused'
check "a forced deletion goes on" exits 0 "$sluice" stream delete orders --force
check "and says what is lost" says 'the backup lacks 6 records of orders'
