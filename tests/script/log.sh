#!/bin/bash
# Tests a node's log. The node keeps serving while its log is blocked, and later reports the dropped
# lines. With log-format = json, every line is JSON, including the first. A changed account or
# region is logged, as is a SIGHUP that finds no certificates.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"

# Starts a node that logs to descriptor 9. Its ports may already be in use.
silent_start() {
    local port
    for _ in 1 2 3 4; do
        port=$((20000 + (RANDOM % 1200) * 10))
        admin=127.0.0.1:$((port + 1))
        export SLUICE_ENDPOINTS=127.0.0.1:$port
        "$build/sluiced" --listen 127.0.0.1:$port --admin "$admin" --kinesis 127.0.0.1:$((port + 2)) --data "$work/silent" --log-level debug 2>&9 &
        node=$!
        for _ in $(seq 40); do
            curl -sf -m 1 "http://$admin/health/ready" >/dev/null && kill -0 $node && return 0
            kill -0 $node 2>/dev/null || break
            sleep 0.1
        done
        kill -9 $node 2>/dev/null
        wait $node
        node=
    done
    echo "FAILED: a node whose log nobody reads does not become ready"
    exit 1
}

# The pipe is full from the start, as if the log reader had stopped.
mkfifo "$work/pipe"
exec 9<>"$work/pipe"
echo hello >"$work/record"
python3 - "$work/pipe" <<'EOF'
import os, sys
pipe = os.open(sys.argv[1], os.O_WRONLY | os.O_NONBLOCK)
try:
    while True:
        os.write(pipe, b'x' * 4095 + b'\n')
except BlockingIOError:
    pass
EOF
silent_start
status "it makes a stream" 0 "$sluice" stream create orders
status "it takes a record" 0 "$sluice" put orders <"$work/record"
cat <&9 >"$work/read" & # the reader resumes
reader=$!
for _ in $(seq 50); do grep -q 'is ready' "$work/read" && break; sleep 0.1; done
status "its lines were kept" 0 grep -q 'sluiced: node 1 is ready' "$work/read"
kill $node && wait $node
same "it stops as asked" 0 $?
kill $reader
exec 9>&-

node_start --log-format json
"$sluice" stream create orders >/dev/null 2>&1
kill $node && wait $node
node=
not_json() { python3 -c '
import json, sys
for line in open(sys.argv[1]):
    try:
        assert {"time", "level", "node", "message"} <= json.loads(line).keys()
    except (ValueError, AssertionError):
        sys.exit(line)' "$work/log"; }
status "each line is JSON" 0 not_json
node_start --account 111111111111
status "a changed account, under which no stream is seen, is told" 0 grep -q "no stream belongs to this node's account.* account=111111111111 streams=1 of=000000000000" "$work/log"
kill -HUP $node
for _ in $(seq 100); do grep -q 'no certificates to reload' "$work/log" && break; sleep 0.1; done
status "SIGHUP without TLS says that there are no certificates" 0 grep -q 'SIGHUP: there are no certificates to reload' "$work/log"
status "and the node goes on" 0 curl -sf -m 5 "http://$admin/health/ready"
kill $node && wait $node
same "until it is stopped as asked" 0 $?
node_start --region eu-central-1
status "a changed region is told" 0 grep -q 'the region was changed.* region=eu-central-1 before=us-east-1' "$work/log"
kill $node && wait $node
node_start --region eu-central-1
status "once" 1 grep -q 'the region was changed' "$work/log"
kill $node && wait $node
node=
port=${SLUICE_ENDPOINTS#*:} # the port of the node that has just stopped
node_start --cluster "1=127.0.0.1:$port,2=127.0.0.1:$((port + 1)),3=127.0.0.1:$((port + 2))"
status "a node that was alone before it was told of others says that it still is" 0 grep -q "this node is a single-node cluster and will not join the other nodes" "$work/log"
kill $node && wait $node
node=
"$build/sluiced" --log-format json --lanes 65 2>"$work/log"
status "wrong settings too" 0 not_json
checked log
