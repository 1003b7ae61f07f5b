#!/bin/bash
# `sluice cluster restore --at` on three real nodes: one stream of the running cluster, and then
# the whole cluster after its loss.
network=own
# shellcheck source=tests/integration/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

mkdir -p "$work/store"
url=file://$work/store/a
echo "a passphrase for the test" >"$work/passphrase"
start_cluster() {
    cluster_up "$work/$1" --nodes 3 --workers 0 --set lanes=1 --set tls=off \
        --set store-directory="$work/store" --set time-scale=60 --set kafka=on
}
restore() { "$sluice" cluster restore "$url" "$@"; }
restore_all() { restore --passphrase-file "$work/passphrase" "$@"; }
put() { echo "$1" | "$sluice" put orders --key k; }
records() { "$sluice" get orders | paste -sd,; }
start_consumer() { # NAME OPTION...
    "$sluice" consume "$1" orders "${@:2}" >"$work/$1.out" 2>"$work/$1.err" &
    consumers+=($!)
    started_pids+=($!)
}
consumed() { echo "$(paste -sd, "$work/fetching.out") $(paste -sd, "$work/pushed.out")"; }
recovery_ms() { "$sluice" -o json store describe | jq .backup.recovery_ms; }
is_backed_up() { [ "$(recovery_ms)" -gt "$1" ]; }
# put_and_mark N: puts a record, and sets `mark` to the time of a point that has it.
put_and_mark() {
    must "record $1 is put" exits 0 put "$1"
    must "and backed up" until_ok 10 is_backed_up "$(date +%s%3N)"
    mark=$(date -u +%FT%T.%3NZ -d "@$(recovery_ms | sed 's/...$/.&/')")
}

must "three nodes start" start_cluster old
must "the backup starts" exits 0 "$sluice" store set "$url" --passphrase-file "$work/passphrase"
must "a stream is created" exits 0 "$sluice" stream create orders --shards 1
must "a user is created" exits 0 "$sluice" user create ann
put_and_mark 1
early=$mark
put_and_mark 2
late=$mark

check "a word is no time" exits 2 restore --stream orders --at yesterday
check "--replace needs a time" exits 2 restore --stream orders --replace
check "an early time is refused" exits 1 restore --stream orders --at "2h ago" --replace
check "with the range" says "too early: the restore points range from 20.* to 20"
check "a future time is refused" exits 1 restore --stream orders --at "2999-01-01 10:15" --replace
check "a live stream is refused" exits 1 restore --stream orders --at "$early"
check "with both ways" says "--as NAME.*--replace"
must "a full quota" exits 0 "$sluice" quota set --default accounts \
    --shards "$("$sluice" -o json quota usage | jq '[.users[].used.shards] | max')"
check "fails a copy's dry run" exits 1 restore --stream orders --at "$early" --as more --dry-run
check "by name" says "shard quota of account"
check "a dry run succeeds" exits 0 restore --stream orders --at "$early" --replace --dry-run
check "and names the point" says "^restore point: $early"
must "the quota is lifted" exits 0 "$sluice" quota delete --default accounts
must "the store is paused" exits 0 "$sluice" store pause
check "later records would be lost" exits 1 restore --stream orders --at "$early" --replace
check "which it says" says "nothing was replaced.*sluice store resume"
must "the store is resumed" exits 0 "$sluice" store resume
must "the stream is excluded" exits 0 "$sluice" store exclude orders
check "they would be lost, too" exits 1 restore --stream orders --at "$early" --replace
must "the stream is included" exits 0 "$sluice" store include orders
check "nothing has changed" test "$(records)" = 1,2
start_consumer fetching
start_consumer pushed --push
must "consumers have read past the point" until_prints 20 "1,2 1,2" consumed
check "--if-unchanged keeps a later record" exits 1 \
    restore --stream orders --at "$early" --replace --if-unchanged
check "and suggests a copy" says "at least 1 record.*--as NAME"
kinesis() { # OPERATION MEMBERS
    curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:kinesis --user test:test -A "${agent:-curl}" \
        -H "X-Amz-Target: Kinesis_20131202.$1" -H 'Content-Type: application/x-amz-json-1.1' \
        -d "{$2}" "${KINESIS_ENDPOINTS%%,*}"
}
poll() { # POSITION
    local iterator
    iterator=$(kinesis GetShardIterator \
        '"StreamName": "orders", "ShardId": "shardId-000000000000", "ShardIteratorType": '"$1")
    kinesis GetRecords "\"ShardIterator\": $(jq .ShardIterator <<<"$iterator")"
}
must "another record is put" exits 0 put 7
must "and consumed" until_prints 20 "1,2,7 1,2,7" consumed
checkpoint=$(poll '"TRIM_HORIZON"' | jq '.Records[2].SequenceNumber')
check "the stream is replaced" exits 0 restore --stream orders --at "$early" --replace
check "which counts those records" says "^later records discarded: 2$"
check "and explains the gap" says "become a gap. Run Kafka consumers until"
check "and names the cut" says "^cut: 20[-0-9]+T[0-9:.]+Z; "
check "and can be undone" says "^To undo this: .* --replace --if-unchanged$"
check "it has the early record" until_prints 5 1 records
check "a discarded checkpoint is accepted" exits 0 \
    poll '"AFTER_SEQUENCE_NUMBER", "StartingSequenceNumber": '"$checkpoint"
check "and leads to the child" says "ChildShards.*shardId-000000000001"
put_and_mark 3
check "the consumers continue with the next record" until_prints 20 "1,2,7,3 1,2,7,3" consumed
check "the abandoned timeline returns" exits 0 restore --stream orders --at "$late" --replace
check "with advice for groups" says "brings records back.*only after a reset"
check "with its records" until_prints 5 1,2 records
put_and_mark 6
check "the consumers continue again" until_prints 20 "1,2,7,3,6 1,2,7,3,6" consumed
kill "${consumers[@]}"

read_missing() {
    kinesis GetShardIterator \
        '"StreamName": "deleted", "ShardId": "shardId-000000000000", "ShardIteratorType": "LATEST"'
}
check "a missing stream is an error" exits 22 read_missing
check "as in AWS" says ResourceNotFoundException
agent=amazon-kinesis-client-library-java/3.5.1 check "also for KCL" exits 22 read_missing
check "which retries this one" says ServiceUnavailable

must "the user is deleted" exits 0 "$sluice" user delete ann
put_and_mark 4
must "the cluster is lost" exits 0 "$cluster" down --dir "$work/old"
must "a new one starts" start_cluster new
check "the points are listed without a passphrase" exits 0 restore --list
check "with their times" says "$early"
check "a dry run succeeds in JSON" exits 0 restore_all -o json --at "$early" --dry-run
check "with the point and the user" test \
    "$(jq -c '[.point.time_ms > 0, (.revived[] | .name, .change)]' "$work/out")" = \
    '[true,"ann","deleted"]'
check "and a warning of revocations" says "^sluice: warning: users, .*ACLs.*Repeat any later revoc"
kafka_has() { timeout 10 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -L -t "$1" | grep -q "partition 0"; }
read_as_group() { timeout 60 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -q -G g -o beginning "$@" orders; }
must "a Kafka client creates the topic" until_ok 5 kafka_has orders
must "and another joins a group" exits 0 read_as_group -e
check "the topic prevents the restore" exits 1 restore_all --at "$early"
check "and is named" says "this one has stream orders"
must "the topic is deleted" exits 0 "$sluice" stream delete orders --force
kafka_lacks() { ! kafka_has "$1"; }
check "clients cannot create it again" kafka_lacks orders
check "the cluster is restored" exits 0 restore_all --at "$early"
check "it explains the jump" says "offsets jump.*maxOffsetsPerTrigger"
check "and the lag that tools show" says "as lag until.*by an absolute offset"
check "it lists the user" says "^user +[0-9]+ +ann +- +deleted"
check "it has the early record" until_prints 5 1 records
check "the Kafka group reads it" test "$(read_as_group -c 1)" = 1
check "the revocation can be repeated" exits 0 "$sluice" user delete ann
put_and_mark 5
read_offset() { timeout 20 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -q -C -t orders -e -c 1 -o "$1"; }
check "an absolute offset finds the restored record" test "$(read_offset 0)" = 1
check "the new cluster undoes that" exits 0 restore --stream orders --at "$late" --replace
check "from the former owner's point" until_prints 5 1,2 records

deleted_id() {
    "$sluice" -o json store describe |
        jq -er '.backup.deleted_streams | map(select(.name == "orders"))[0].id'
}
must "the stream is deleted" exits 0 "$sluice" stream delete orders --force
must "into the backup" until_ok 30 exits 0 deleted_id
original=(--stream orders --stream-id "$(deleted_id)")
while sleep 0.1; do kafka_has orders || true; done 2>/dev/null &
creator=$!
started_pids+=("$creator")
must "a Kafka client recreates it" until_ok 30 exits 0 put 6
check "which prevents a plain restore" exits 1 restore "${original[@]}"
check "with advice" says "exists again.*--replace"
check "a wrong id is refused" exits 1 restore --stream orders --stream-id 00 --replace
check "a dry run succeeds" exits 0 restore "${original[@]}" --replace --dry-run
must "the store is paused" exits 0 "$sluice" store pause
check "so the new stream cannot be kept" exits 1 restore "${original[@]}" --replace
must "the store is resumed" exits 0 "$sluice" store resume
check "nothing has changed" until_prints 5 6 records
check "the original takes its name back" exits 0 restore "${original[@]}" --replace
read -ra copy < <(sed -n 's/^To read its records: sluice //p' "$work/out" "$work/err")
check "with its records" until_prints 5 1,2 records
check "a repetition deletes nothing" exits 1 restore "${original[@]}" --replace
check "the printed command restores the new stream" exits 0 "$sluice" "${copy[@]}"
check "with its record" until_prints 5 6 "$sluice" get NAME
kill "$creator"

must "that cluster stops" exits 0 "$cluster" down --dir "$work/new"
url=file://$work/store/b
single_start "$work/auth" --auth on --lanes 1 --store-directory "$work/store" --time-scale 60 \
    --data "$work/auth/data"
must "a node with authentication starts" until_ok 30 single_ready
read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <"$work/auth/data/administrator"
export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
must "its backup starts" exits 0 "$sluice" store set "$url" --passphrase-file "$work/passphrase"
must "it has a stream" exits 0 "$sluice" stream create orders --shards 1
put_and_mark 1
must "which is deleted" exits 0 "$sluice" stream delete orders
echo '{"Statement": [{"Effect": "Allow", "Action": ["sluice:Restore", "kinesis:*"],
    "Resource": "*"}], "Version": "2012-10-17"}' >"$work/policy"
must "a policy only allows restores" exits 0 "$sluice" policy set restorer "$work/policy"
must "a user is created for it" exits 0 "$sluice" user create bob
must "and gets it" exits 0 "$sluice" policy attach restorer --user bob
read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY < \
    <("$sluice" -o json user key create bob | jq -r '"\(.access_key) \(.secret)"')
check "that user cannot follow a restore" exits 3 restore --stream orders
check "and is told why" says "need sluice:GetClusterStatus"
check "but it succeeds" until_prints 10 1 records
