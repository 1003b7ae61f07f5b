#!/bin/bash
# A job that cannot work shows why in its status and its log, and recovers with the cause. Jobs
# continue when authentication is turned on.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB AWS_EC2_METADATA_DISABLED=true
must "three nodes start" cluster_up "$work/cluster" --nodes 3 --workers 0 --set auth=off
must "a port is free" free_ports
cd "$work" || exit
certs=$work/cluster/certs

sluice() { "$sluice" "$@"; }
matches() { sluice "${@:2}" >seen 2>&1 && grep -qE -- "$1" seen; } # PATTERN COMMAND...
slowly() { matches "$@" || { sleep 0.5 && return 1; }; }
soon() { until_ok 12 slowly "$@" || { cat seen; return 1; }; }
state() { check "$1 $2 is $3" soon "^state +$3" "$1" describe "$2"; } # KIND NAME PATTERN
stuck() {
    state "$1" "$2" "stuck: .*$3"
    check "and logs why" soon "${4:-$3}" "$1" logs "$2"
}
invoke() { for _ in $(seq "$2"); do sluice function invoke "$1" --event '{}' || true; done; }
allow() { # USER ACTION [DENIED ACTION]
    jq -n --arg allow "$2" --arg deny "${3:-kinesis:MergeShards}" '{Version: "2012-10-17",
        Statement: [{Effect: "Allow", Action: $allow, Resource: "*"},
                    {Effect: "Deny", Action: $deny, Resource: "*"}]}' | sluice policy set "$1" -
    sluice policy attach "$1" --user "$1"
}
start_worker() { # VALUE OF --functions
    "$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' --ca "$SLUICE_CA" \
        --cert "$certs/user-worker.pem" --key "$certs/user-worker.key" --functions "$1" \
        --function-runtimes "$work/runtimes" --function-folder "$work/cache-$1" \
        --function-service "$work/launcher" --function-memory 1GiB \
        --file-directory "$work/files" >"$1.log" 2>&1 &
    started_pids+=($!)
}
put() { echo '{"id": 1}' | sluice put orders >/dev/null; }
jobs=(delivery mapping query)
have_read() {
    for kind in "${jobs[@]}"; do
        check "the $kind has read $1 records" soon "^records +$1 read" "$kind" describe job
    done
}

# ---- functions ----
mkdir code runtimes files
printf '#!/bin/sh\nexit 1\n' >code/bootstrap
chmod +x code/bootstrap
sluice cert user "$certs" worker
sluice user create worker
sluice function create lacking --runtime python3.11 --handler app.handler --folder code
sluice function create large --runtime provided.al2023 --handler a --folder code --memory 2GiB
sluice function create broken --runtime provided.al2023 --handler a --folder code
for name in good bad; do
    sluice connection create $name --kind http --address "http://127.0.0.1:$ports_base/$name"
    sluice function create $name --http $name
done
# Nodes judge the age of a function's report, so they would ignore one from a slow clock.
PYTHONPATH=$repo/jepsen python3 -B -c 'from harness.inject import Control
Control("clock", "/nowhere").clock.set(wall_s=-100)'
SLUICE_INJECT=$work/clock LD_PRELOAD=$build/libsluice-inject.so start_worker unprotected
worker=$!
stuck function lacking "lacks the runtime python3.11"
check "the worker warns once of its clock" [ "$(grep -c 'seconds behind' unprotected.log)" = 1 ]
stuck function large "function-memory limit"
cp -r code runtimes/python3.11
sluice function update large --memory 128MiB
invoke broken 3
stuck function broken "failed to initialize" "exit status 1"
invoke good 1
state function good "running: its last call could not be made"
invoke good 2
stuck function good "could not be made" "not called"
/usr/bin/python3 "$repo/tests/integration/jobs/job_status.py" "$ports_base" >http.log 2>&1 &
started_pids+=($!)
check "the endpoint starts" soon . function invoke good --event '{}'
invoke bad 3
state function bad "running: its last call failed"
for name in good large lacking; do state function $name 'running$'; done

# ---- warnings, and a worker without functions ----
sluice stream create orders --shards 2 # a job runs on as many workers as it has shards
for stream in copies failed; do sluice stream create $stream --shards 1; done
sluice stream columns orders 'id BIGINT'
sluice connection create disk --kind files --address out
check "an interval of 0 is explained" matches "default, which is 5m" \
    delivery create job --from orders --to files:a/ --every 0s --start oldest --dead-letter failed
sluice delivery update job --every 1s
sluice mapping create job --from orders --function good --start oldest
sluice query create job 'INSERT INTO copies SELECT id FROM orders'
totals='INSERT INTO failed SELECT id, count(*) AS n FROM orders GROUP BY id'
check "results that would expire get a warning" matches "will expire" query create sums "$totals"
sluice stream update failed --yes --cleanup compact
sluice query update sums --yes "$totals HAVING n > 0" >seen 2>&1
check "which its advice ends" exits 1 grep "will expire" seen
sluice query delete sums
sluice stream delete failed --force
put
have_read 1
state delivery job "running: its dead-letter stream 'failed' does not exist"
sluice stream create failed --shards 1
start_worker off
check "a second worker declines" soon "functions are disabled" function logs good
check "also the mapping" soon "functions are disabled" mapping logs job
check "its correct clock gets no warning" exits 1 grep "clock is" off.log
state function good 'running$'
state mapping job 'running$'
kill "${started_pids[-1]}"

# ---- authentication ----
other=(--account 111122223333)
sluice user create admin "${other[@]}"
echo '{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}' |
    sluice policy set all - "${other[@]}"
sluice policy attach all --user admin "${other[@]}"
cp -r "$certs" foreign
sluice cert user foreign admin --force "${other[@]}"
native=${SLUICE_ENDPOINTS%%,*}
curl -sS --fail-with-body -H 'X-Sluice: 1' "https://127.0.0.1:$((${native##*:} + 2))/api/job_change" \
    -d '{"change": "CREATE", "account": "111122223333", "job": {"kind": "FUNCTION",
         "name": "foreign", "function": {"runtime": "provided.al2023", "handler": "a"}}}'
# A running worker could report its denial through a node that does not authenticate yet.
kill -STOP "$worker"
for node in 1 2 3; do
    "$cluster" stop $node --dir cluster
    sed -i 's/^auth = off/auth = on/' cluster/node-$node/config
    "$cluster" start $node --dir cluster
done
kill -CONT "$worker"
check "a worker logs its missing permission" until_ok 12 grep -q sluice:RunJobs unprotected.log
state delivery job "stuck: no worker.*sluice:RunJobs"
allow worker sluice:RunJobs
"$cluster" kill 3 --dir cluster
put
have_read 2
check "the jobs belong to the administrator" soon "^runs as +admin" query describe job
SLUICE_CERT=foreign/user-admin.pem SLUICE_KEY=foreign/user-admin.key \
    state function foreign "stuck: it has no owner"

# ---- sources and targets ----
sluice stream delete copies --force
put
stuck query job copies
sluice stream create copies --shards 1
have_read 3
allow admin '*' kinesis:GetRecords
for kind in "${jobs[@]}"; do stuck "$kind" job kinesis:GetRecords; done
allow admin '*'
put
have_read 4
for kind in "${jobs[@]}"; do state "$kind" job 'running$'; done
finish
