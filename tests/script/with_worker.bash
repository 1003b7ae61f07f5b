# with_worker.bash: a node that restarts on the same ports, background programs, a worker, and an
# HTTP destination that appends each record to $work/received. Source it after setting $root.
. "$root/tests/script/node.bash"
programs=()
stop_all() {
    if [ ${#programs[@]} -gt 0 ]; then # without ids, `wait` would wait for the node
        kill -9 "${programs[@]}" 2>/dev/null
        wait "${programs[@]}" 2>/dev/null
    fi
    finish
}
trap stop_all EXIT

# eventually LABEL COMMAND...: passes if the command succeeds within a minute
eventually() { if until_ok 12 "${@:2}" >/dev/null 2>&1; then ok; else fail "$1"; return 1; fi; }

# background NAME COMMAND...: its output goes to $work/NAME and $work/NAME.err, its pid to $started
background() {
    local name=$1
    shift
    "$@" >"$work/$name" 2>"$work/$name.err" <&0 &
    started=$!
    programs+=("$started")
}

kinesis_address() { echo "127.0.0.1:$((${admin#*:} + 1))"; }
node_stop() {
    kill "$node"
    wait "$node"
}
node_restart() {
    "$build/sluiced" --listen "$SLUICE_ENDPOINTS" --admin "$admin" --kinesis "$(kinesis_address)" \
        --data "$work/data" "$@" >>"$work/log" 2>&1 &
    node=$!
    eventually "the node restarts" curl -sf "http://$admin/health/ready"
}

worker_start() {
    background worker env -u SLUICE_ENDPOINTS "$build/sluice-worker" \
        --endpoints "$SLUICE_ENDPOINTS" --metrics '' --functions off
}

# Starts the destination, and creates the connection `receiver` to it.
receiver_start() {
    : >"$work/received"
    background receiver python3 "$root/tests/script/record_receiver.py" "$work/received"
    eventually "the destination listens" test -s "$work/receiver"
    SLUICE_SECRET=secret status "its connection" 0 "$sluice" connection create receiver \
        --kind http --address "http://127.0.0.1:$(cat "$work/receiver")/"
}

# aws_call TARGET JSON: prints the response of the node's AWS endpoint
aws_call() {
    curl -s -m 20 -H "X-Amz-Target: $1" -H 'Content-Type: application/x-amz-json-1.1' \
        --aws-sigv4 "aws:amz:us-east-1:$(cut -d_ -f1 <<<"${1,,}")" --user key:secret \
        -d "$2" "http://$(kinesis_address)/"
}

# has_lines FILE PREFIX COUNT: the file has that many different lines that start with the prefix
has_lines() { [ "$(grep "^$2" "$work/$1" | sort -u | wc -l)" = "$3" ]; }
