#!/bin/bash
# `sluice transaction`, `stream describe` and the metrics on three nodes, with a lost coordinator.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the clients are installed" kafka_python_ready
must "three nodes start" kafka_up_secure
for stream in orders payments; do
    must "a stream" exits 0 "$sluice" stream create $stream --shards 2
done
abandon() { exits 0 "$python" "$kafka_tests/open_transaction.py" "$@"; }
odd=$'a"b\\c\n\e[2J <é>'
# json_is STATUS CONDITION ARGUMENT...: the command's JSON output satisfies jq's condition.
json_is() {
    exits "$1" "$sluice" -o json "${@:3}" || return 1
    jq -e --arg odd "$odd" "$2" "$work/out" >/dev/null || { cat "$work/out"; return 1; }
}
is_printable() { ! grep -q $'\e' "$work/out" "$work/err"; }
metrics() {
    for node in ${ADMIN_ENDPOINTS//,/ }; do
        curl -s --cert "$SLUICE_CERT" --key "$SLUICE_KEY" "$node/metrics"
    done
}
sum_of() { metrics | awk -v name="sluice_$1" '$1 == name { n += $2 } END { print n }'; }

check "an empty list" json_is 0 '. == []' transaction list
check "an empty id is refused" exits 2 "$sluice" transaction abort ''
check "and a long one" exits 1 "$sluice" transaction describe "$(printf '%0401d' 0)"
check "with the limit" says '1 to 400 bytes'
"$python" "$kafka_tests/open_transaction.py" "$(printf '%0401d' 0)" orders &
check "nodes log it, because librdkafka retries silently" until_ok 20 \
    grep -rqI --exclude-dir=data 'transactional id must have 1 to 400 bytes.* bytes=401' "$dir"
kill $! 2>/dev/null || true
check "an unknown id cannot be forced" exits 1 "$sluice" transaction abort nobody --force
check "which is explained" says 'transactional id does not exist'

must "a transaction with offsets" abandon "$odd" orders g
must "a later record" "$sluice" put orders <<<later
check "fails a read" exits 1 "$sluice" get orders
check "is delayed" [ ! -s "$work/out" ]
check "by the transaction" says 'the open Kafka transaction .* hides the records'
check "the list" json_is 0 "map([.id, .state, .user]) == [[\$odd, \"Ongoing\", \"admin\"]]" \
    transaction list
check "the participants" json_is 0 \
    '.groups == ["g"] and [.partitions[] | [.partition, .shard]] == [[0, 0], [1, 1]]' \
    transaction describe "$odd"
check "as text" exits 0 "$sluice" transaction describe "$odd"
check "with the stream" says '^orders +stream, partition 1, shard 1'
check "and no control character" is_printable
check "the stream names it" json_is 0 \
    "[.delays[].transaction] == [\$odd, \$odd] and ([.delays[].records] | add) == 3" \
    stream describe orders
check "as text" exits 0 "$sluice" stream describe orders
check "with the shard" says '^delayed +[12] records? in shard 1 since .* a"b.*<é>$'
check "and no control character" is_printable
check "shards count hidden records" json_is 0 'map(.next) | add == 3' shard list orders
check "as text" exits 0 "$sluice" shard list orders
check "in NEXT" says '^0 +open +[0-9] +[0-9,]+ +0 +[12] '
check "and so do partitions" json_is 0 'map(.next) | add == 3' stream describe orders --partitions
check "and top" json_is 0 '[.streams[].records] | add == 3' top --count 1
check "the group names it" json_is 0 "[.transactions[].id] == [\$odd]" group describe g
check "as text" exits 0 "$sluice" group describe g
check "with its start" says '^a"b.*<é> +20[0-9-]+T'
check "and no control character" is_printable
check "the gauge of records" until_prints 10 3 sum_of transaction_delayed_records

must "a user without permissions" exits 0 "$sluice" user create ann
must "with a key" exits 0 "$sluice" user key create ann
mapfile -t key < <(grep -o 'AWS_[A-Z_]*=.*' "$work/out")

# Only the coordinator of the next id has a single replica.
must "one replica" exits 0 "$sluice" cluster config set replicas 1
must "another transaction" abandon lost payments g
must "a later record" "$sluice" put payments <<<later
victim=$("$sluice" -o json transaction describe lost | jq .coordinator)
must "its coordinator is killed" "$cluster" kill "$victim" --dir "$dir"
lists_others() { # while the controller has no leader, absent coordinators count too
    json_is 1 "map(.id) == [\$odd]" transaction list &&
        says 'incomplete, because 1 of the coordinators'
}
check "the list has the others, and a warning" until_ok 20 lists_others
check "a description fails" exits 1 "$sluice" transaction describe lost
check "with the reason" says 'coordinator is unavailable'
check "a plain abort has an unknown outcome" exits 3 "$sluice" transaction abort lost
check "the stream still names it" json_is 0 '.delays[0].transaction == "lost"' \
    stream describe payments
has_delay() { grep -qF "{stream=\"$1\",account=\"000000000000\",transaction=\"$2\"}" <(metrics); }
until_pause_s=1 check "and so does the gauge" until_ok 20 has_delay payments lost
check "which escapes ids" has_delay orders $'a\\"b\\\\c\\n\e[2J <é>'

check "force needs a permission" exits 1 env -u SLUICE_CERT -u SLUICE_KEY "${key[@]}" \
    "$sluice" transaction abort lost --force
check "which is named" says sluice:AbortTransaction
check "a forced abort" exits 0 "$sluice" transaction abort lost --force
check "reaches two shards and the group" says 'at 3 of its participants'
check "and warns of a partial commit" says 'warning: .* partly committed'
check "readers continue" until_prints 10 later "$sluice" get payments
check "it is audited" until_ok 10 \
    grep -rq 'AbortTransaction.*kafka-transaction/lost.*forced: 3 ended' "$dir"/node-*/data/audit
check "the other transaction stays open" until_prints 10 2 sum_of transactions_open
check "--force prefers a coordinator" json_is 0 '.forced == false' transaction abort "$odd" --force
check "and then does not warn" [ "$(grep -c 'partly committed' "$work/err")" = 0 ]
check "readers continue" until_prints 10 later "$sluice" get orders
check "one abort counts as forced" until_prints 10 1 sum_of transactions_forced_total
check "nothing is delayed" until_ok 10 json_is 0 '.delays == []' stream describe orders
check "or pending" until_ok 10 json_is 0 '.transactions == []' group describe g
check "no offset is committed" json_is 0 'all(.offset == null)' group lag g

must "the coordinator returns" "$cluster" start "$victim" --dir "$dir"
check "and aborts too" until_ok 10 exits 0 "$sluice" transaction abort lost
check "no transaction is left" until_ok 10 json_is 0 '. == []' transaction list
check "but their ids" json_is 0 'map(.began_ms) == [null, null]' transaction list --all
check "which cannot be aborted again" exits 1 "$sluice" transaction abort lost

slot=transactions:$((0x$(printf lost | md5sum | cut -c2)))
check "a running coordinator cannot be deleted" exits 1 "$sluice" app delete $slot --force
check "which is explained" says 'only if most of its replicas are lost'
check "after a warning of partial commits" says 'warning: .* partly committed'

team=(--account 111122223333)
must "another account's user" exits 0 "$sluice" user create bob "${team[@]}"
must "a policy" "$sluice" policy set all - "${team[@]}" \
    <<<'{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}'
must "which the user has" exits 0 "$sluice" policy attach all --user bob "${team[@]}"
must "a certificate" exits 0 "$sluice" cert user "$dir/certs" bob "${team[@]}"
as_bob() { SLUICE_CERT=$dir/certs/user-bob.pem SLUICE_KEY=$dir/certs/user-bob.key "$@"; }
must "the team's stream" until_ok 10 as_bob exits 0 "$sluice" stream create sales --shards 2
must "and transaction" as_bob abandon shop sales g
check "the administrator lists it" json_is 0 'map(.id) == ["shop"]' transaction list "${team[@]}"
check "describes it" json_is 0 '.groups == ["g"] and .partitions[0].stream == "sales"' \
    transaction describe shop "${team[@]}"
check "and aborts it" exits 0 "$sluice" transaction abort shop "${team[@]}"
check "which is audited" until_ok 10 \
    grep -rq 'AbortTransaction.*111122223333:kafka-transaction/shop' "$dir"/node-*/data/audit
check "the team sees that" until_ok 10 as_bob json_is 0 '. == []' transaction list
check "but not the cluster's own account" \
    as_bob exits 1 "$sluice" transaction list --account 000000000000
check "which is explained" says 'belongs to another account'
kafka_check_nodes
