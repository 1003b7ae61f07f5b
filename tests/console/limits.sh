#!/bin/bash
# Nobody can exhaust a limit of the admin port for other users: sign-ins, sessions, calls in flight
# and connections.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"

free_ports
native=127.0.0.1:$ports_base admin=$((ports_base + 1))
export AWS_ACCESS_KEY_ID=ADMIN AWS_SECRET_ACCESS_KEY=a-secret-for-this-test
(umask 077 && echo "$AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY" >"$work/administrator")
"$sluiced" --data "$work/data" --lanes 1 --listen "$native" --admin "127.0.0.1:$admin" \
    --kinesis '' --auth on --administrator "$work/administrator" >"$work/log" 2>&1 &
node_pid=$!
started_pids+=("$node_pid")
export SLUICE_ENDPOINTS=$native
must "a node starts" until_ok 20 curl -sf -o /dev/null "http://127.0.0.1:$admin/health/ready"
must "a stream" until_ok 20 exits 0 "$sluice" stream create idle
must "a policy" exits 0 "$sluice" policy set all <(echo '{"Version": "2012-10-17",
    "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}')
for user in ann bob; do
    must "the user $user" exits 0 "$sluice" user create "$user"
    "$sluice" policy attach all --user "$user" >/dev/null
    "$sluice" -o json user key create "$user" >"$work/$user"
done

for limit in sessions calls connections sign_ins; do
    check "the limit on $limit leaves space for others" \
        python3 "$repo/tests/console/limits.py" "$limit" "$admin" "$work"
done
kill "$node_pid"
check "the node stops cleanly" wait "$node_pid"
