#!/bin/bash
# `sluice stream` edits topic settings by the Kafka front's rules. It and the console find the same
# readers before a deletion, and reveal only those that the caller may view.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test runs Sluice's command line"
    exit 77
fi
must "three nodes start with TLS" kafka_up_secure --set lanes=1
kcat=(kcat -b "$KAFKA_BOOTSTRAP_SERVERS" "${kcat_admin[@]}")

run() { must "sluice $*" exits 0 "$sluice" "$@"; }
lacks() { ! grep -qE -- "$1" "$work/out" "$work/err"; }
overrides() { # STREAM
    "$sluice" -o json stream describe "$1" --configs |
        jq -r 'map(select(.is_set) | "\(.name)=\(.value)") | sort | join(" ")'
}
stream_has() { "$sluice" -o json stream describe "$1" | jq -e "$2" >/dev/null; }

# ---- topic settings ----
run stream create orders --config retention.ms=7200000 --config compression.type=zstd \
    --config max.message.bytes=5000 --retention-size 1MiB
check "create stores the settings" [ "$(overrides orders)" = \
    "compression.type=zstd max.message.bytes=5000 retention.bytes=1048576 retention.ms=7200000" ]
check "and they take effect" stream_has orders '.retention_ms == 7200000 and .record_max == 5000'
run stream update orders --delete-config compression.type --delete-config max.message.bytes \
    --config retention.bytes=-1 --config preallocate=TRUE --retention 48h
expected="preallocate=true retention.bytes=-1 retention.ms=172800000"
check "update sets, normalizes and deletes them" [ "$(overrides orders)" = "$expected" ]
check "without a warning about compaction" lacks compaction
for setting in retention.mss=1 retention.ms=soon compression.type=brotli segment.ms=; do
    check "$setting is refused" exits 1 "$sluice" stream update orders --config flush.ms=5 \
        --config "$setting"
    check "by its name" says "${setting%=*}"
done
check "so are settings that contradict an option" exits 1 "$sluice" stream update orders \
    --min-compaction-lag 2h --config max.compaction.lag.ms=1000
check "two values for one field are a usage error" exits 2 "$sluice" stream update orders \
    --retention 72h --config retention.ms=7200000
check "so is a setting without a value" exits 2 "$sluice" stream update orders --config flush.ms
check "or with a control character" exits 2 "$sluice" stream update orders --config $'\e[2J=1'
check "nothing has changed" [ "$(overrides orders)" = "$expected" ]
check "a bad setting prevents a creation" exits 1 "$sluice" stream create bad --config x=1
check "completely" exits 1 "$sluice" stream describe bad --configs

mapfile -t defaults < <("$sluice" -o json stream describe orders --configs |
    jq -r '.[] | "--config=\(.name)=\(.default)"')
run stream create all "${defaults[@]}"
check "every listed setting can be set" [ "$(overrides all | wc -w)" = "${#defaults[@]}" ]

# ---- readers ----
user_with() { # NAME ACTIONS
    jq -n --arg actions "$2" '{Version: "2012-10-17",
        Statement: {Effect: "Allow", Action: ($actions | split(" ")), Resource: "*"}}' \
        >"$work/policy"
    run policy set "$1" "$work/policy"
    run user create "$1"
    run policy attach "$1" --user "$1"
    run -o json user key create "$1"
    jq -r '"\(.access_key):\(.secret)"' "$work/out" >"$work/$1.key"
}
as_user() { # NAME STATUS ARGUMENT...
    local key
    key=$(<"$work/$1.key")
    exits "$2" env -u SLUICE_CERT -u SLUICE_KEY AWS_ACCESS_KEY_ID="${key%%:*}" \
        AWS_SECRET_ACCESS_KEY="${key#*:}" "$sluice" "${@:3}"
}
console_readers() { # USER FILTER
    curl -sS -H 'X-Sluice: 1' -u "$(<"$work/$1.key")" -d '{"stream": "orders"}' \
        "${ADMIN_ENDPOINTS%%,*}/api/stream_readers" | jq -r "$2"
}
user_with everything '*'
user_with limited 'kinesis:DeleteStream kinesis:DescribeStream kinesis:GetRecords'

group=$'billing\e[2J'
must "a record is put" "$sluice" put orders <<<1
run consumer register orders idle
run consumer register orders pushed
run connection create unused --kind files --address unused
run delivery create archive --from orders --to files:archive/ --connection unused
in_background "$work/log" "${kcat[@]}" -G "$group" -X auto.offset.reset=earliest \
    -X auto.commit.interval.ms=100 orders
group_pid=$background_pid
in_background "$work/log" "$sluice" consume alerts orders
application_pid=$background_pid
in_background "$work/log" "$sluice" tail orders --consumer pushed
tail_pid=$background_pid
active="delivery 'archive', application 'alerts' (1 live instance),"
active+=" Kafka group 'billing?[2J' (1 member), registered consumer 'pushed' (subscribed)"
must "the console finds all kinds of readers" \
    until_prints 20 "$active" console_readers everything '.active.readers | join(", ")'
check "the command refuses" exits 1 "$sluice" stream delete orders --yes
check "with the same list" grep -qF "is read by $active:" "$work/err"

check "a user who may not list readers is stopped by a subscription" \
    as_user limited 1 stream delete orders
check "without its name" says 'is read by a registered consumer \(subscribed\):'
check "and is warned" says 'lack the permission.*jobs, applications, Kafka groups'
check "no name is revealed" lacks 'archive|alerts|billing|pushed|idle'
check "nor by the console" [ "$(console_readers limited \
    'tostring | test("archive|alerts|billing|pushed|.idle. \\(")')" = false ]

run delivery delete archive --force
kill "$application_pid" "$tail_pid"
must "a node stops" exits 0 "$cluster" stop 3 --dir "$dir"
must "only the group remains" until_prints 30 "Kafka group 'billing?[2J' (1 member)" \
    console_readers everything '.unknown + (.active.readers | join(", "))'
check "it protects the stream alone" exits 1 "$sluice" stream delete orders
kill "$group_pid"
must "it leaves" until_prints 60 0 console_readers everything '"\(.active.count)\(.unknown)"'
check "--keep-if-consumers still counts idle consumers" \
    exits 1 "$sluice" stream delete orders --keep-if-consumers
run stream delete orders
check "idle readers are named, but do not prevent the deletion" \
    says "not running: application 'alerts' .stopped., Kafka group .* .no members., registered"
check "a user needs no further permission" as_user limited 0 stream delete all
must "the node starts" exits 0 "$cluster" start 3 --dir "$dir"
kafka_check_nodes
