#!/bin/bash
# Tests `sluice app` on a real node: an application's status with and without consumers, reset and
# deletion.
# Usage: cli_app.sh [BUILD_DIRECTORY]
root=$(cd "$(dirname "$0")/../.." && pwd)
[ $# = 0 ] || export SLUICE_BUILD=$1
. "$root/tests/script/node.bash"
node_start --time-scale 100 # a stalled checkpoint is reported after 0.6 s

app() { "$sluice" -o json app "$@" 2>"$work/err"; }
# soon LABEL EXPECTED COMMAND...: checks that the command eventually prints EXPECTED
soon() { check "$1" until_prints 6 "${@:2}"; }
held() { app describe billing | jq -c '[.shards, .held, (.workers | length)]'; }
behind() { app describe billing | jq .behind.records; }
notes() { app describe billing | jq -c .notes; }
read_so_far() { wc -l <"$work/records"; }

same "no application yet" "[]" "$(app list)"
status "no such application" 1 "$sluice" app describe billing
told "it is named" "application 'billing' does not exist"
"$sluice" stream create orders --shards 3 >/dev/null 2>&1
seq 1 300 | "$sluice" put orders 2>/dev/null
"$sluice" consume billing orders >"$work/records" 2>/dev/null &
worker=$!
soon "all shards have a worker" '[3,3,1]' held
soon "nothing is behind" 0 behind
same "it is listed" '["billing",["orders"],1]' "$(app list | jq -c '.[0] | [.name, .streams, .workers]')"
same "its checkpoints" 300 "$(app leases billing | jq '[.[].checkpoint] | add')"
status "it is in use" 1 "$sluice" app delete billing
told "by whom" "has 1 live consumer instance"

"$sluice" app reset billing --to trim-horizon 2>/dev/null
soon "all is read again" 600 read_so_far
status "from nowhere" 2 "$sluice" app reset billing --to nowhere
status "from a time to come" 2 "$sluice" app reset billing --to 2999-01-01
told "the time is named" "2999-01-01T00:00:00Z is in the future"
status "a new application from a time to come" 2 timeout 30 "$sluice" consume early orders --from 2999-01-01
same "neither was begun" '["billing"]' "$(app list | jq -c 'map(.name)')"

# The application's streams change while a consumer runs.
streams() { app leases billing | jq -c '[.[] | select(.worker != "") | .stream] | unique'; }
"$sluice" stream create payments --shards 2 >/dev/null 2>&1
seq 701 800 | "$sluice" put payments 2>/dev/null
status "a stream that does not exist" 1 "$sluice" app streams billing orders,payment
told "it is named" "payment"
status "no name" 2 "$sluice" app streams billing orders,
status "one more" 0 "$sluice" app streams billing orders,payments
soon "its worker has it as well" '["orders","payments"]' streams
soon "it is read from the beginning, and the other one not again" 700 read_so_far
status "one less" 0 "$sluice" app streams billing payments
soon "its shards are given back" '["payments"]' streams
status "a new worker with other names" 1 timeout 30 "$sluice" consume billing orders
told "what to do" "'sluice app streams' changes them"
status "back again" 0 "$sluice" app streams billing orders
soon "it goes on where it was" '["orders"]' streams
kill $worker
wait $worker
soon "the worker has left" '[3,0,0]' held
same "nothing came twice" 700 "$(read_so_far)"
seq 301 310 | "$sluice" put orders 2>/dev/null
soon "the lag is known without workers" 10 behind
same "of each shard" 10 "$(app lag billing | jq '[.[].behind.records] | add')"
"$sluice" app reset billing --to latest 2>/dev/null
soon "what is there is passed over" 0 behind

# A consumer that hangs. A minute on the node lasts 0.6 s here.
stands_still() { app describe billing | jq '.still > 0'; }
seq 311 320 | "$sluice" put orders 2>/dev/null
"$sluice" consume billing orders --gather 0 -- sh -c "echo \$\$ >>'$work/hanging'; exec sleep 600" 2>/dev/null &
worker=$!
soon "it is seen that nothing is saved" true stands_still
"$sluice" app describe billing | grep -q "^stalled  shard . of orders: instance .* has not checkpointed for" && ok || fail "describe does not say so"
same "sluice top has it as well" "billing 1 3 3 true" "$("$sluice" top --count 1 -o json | jq -r '.applications[0] | "\(.application) \(.workers) \(.shards) \(.held) \(.still > 0)"')"
"$sluice" top --count 1 | grep -q "^billing  *1  *3  *3  *10 " && ok || fail "sluice top has no table of applications: $("$sluice" top --count 1)"
"$sluice" app lag billing | grep -q "stalled: no checkpoint for" && ok || fail "lag does not say so"
status "a stream that is read stays" 1 "$sluice" stream delete orders
told "who reads it" "stream 'orders' is read by application 'billing' (1 live instance): delete these readers first, or use --force"
{ kill -9 $worker; wait $worker; } 2>/dev/null
xargs kill <"$work/hanging"
status "unless that is wanted" 0 "$sluice" stream delete orders --force
soon "its stream is missed" '["stream orders does not exist"]' notes
status "it is deleted" 0 "$sluice" app delete billing --force
same "and gone" "[]" "$(app list)"

checked "sluice app"
