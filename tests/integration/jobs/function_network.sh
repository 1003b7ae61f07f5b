#!/bin/bash
# A sandboxed function reaches no link-local address except its name server's port, and cannot read
# the metrics that are open to local programs. All addresses are those of mocks in this test's own
# network, which has no route to any other.
network=own
if [ -z "${own_mounts:-}" ]; then
    [ "$(id -u)" = 0 ] && unshare --net --mount true 2>/dev/null ||
        { echo "skipped: needs root and namespaces" && exit 77; }
    own_mounts=yes exec unshare --mount "$0"
fi
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

must "the network is private" [ "$(ip -o link | wc -l)" = 1 ]
resolver=169.254.77.1 service=169.254.77.2
for address in $resolver $service 192.0.2.1 fe80::77; do
    ip address add $address dev lo
done
printf '# a comment\nnameserver %s\n' $resolver >"$work/resolv.conf"
mount --bind "$work/resolv.conf" /etc/resolv.conf
/usr/bin/python3 -c 'import signal, socket
mocks = [socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True)
         for port in (53, 8080)]
signal.pause()' &
started_pids+=($!)

mkdir "$work/code"
cat >"$work/code/probe.py" <<'END'
import socket, sys

def probe(host, port):
    """Returns "refused", "open", or the status of a request for metrics."""
    try:
        with socket.create_connection((host, int(port)), 30) as peer:
            if host != "127.0.0.1":
                return "open"
            peer.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
            return peer.recv(12)[9:].decode() or "refused"
    except (ConnectionError, PermissionError):
        return "refused"

if __name__ == "__main__":
    print(probe(*sys.argv[1:]))
END
cat >"$work/code/bootstrap" <<'END'
#!/usr/bin/python3
import json, os, urllib.request
from probe import probe

url = f"http://{os.environ['AWS_LAMBDA_RUNTIME_API']}/2018-06-01/runtime/invocation"
while True:
    event = urllib.request.urlopen(f"{url}/next")
    words = json.load(event).split()
    result = probe(*words) if len(words) == 2 else os.getenv(words[0], "").split(":")[0]
    request_id = event.headers["Lambda-Runtime-Aws-Request-Id"]
    urllib.request.urlopen(f"{url}/{request_id}/response", json.dumps(result).encode())
END
chmod +x "$work/code/bootstrap"

export AWS_EC2_METADATA_DISABLED=true
must "a node starts" cluster_up "$work/cluster" --nodes 1 --workers 0
node_metrics=$((${KINESIS_ENDPOINT##*:} + 1)) worker_metrics=4573
"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --ca "$SLUICE_CA" --cert "$SLUICE_CERT" \
    --key "$SLUICE_KEY" --function-folder "$work/cache" --function-files 32MiB \
    >"$work/worker.log" 2>&1 &
started_pids+=($!)
must "a function is created" exits 0 "$sluice" function create f --runtime provided.al2023 \
    --handler none --folder "$work/code" --timeout 60s

returns() { exits 0 "$sluice" function invoke f --event "\"$2\"" && says "^\"$1\"$"; }
must "a function without a role has the cluster's endpoints" \
    until_ok 10 returns http AWS_ENDPOINT_URL
while read -r target port outside inside; do
    check "other programs get '$outside' from $target:$port" \
        [ "$(/usr/bin/python3 -B "$work/code/probe.py" "$target" "$port")" = "$outside" ]
    check "a function gets '$inside'" returns "$inside" "$target $port"
done <<END
192.0.2.1 8080 open open
$resolver 53 open open
$resolver 8080 open refused
$service 53 open refused
$service 8080 open refused
::ffff:$service 8080 open refused
fe80::77%lo 8080 open refused
127.0.0.1 $node_metrics 200 401
127.0.0.1 $worker_metrics 200 refused
END

nft flush ruleset
must "the function is updated" exits 0 "$sluice" function update f --memory 256MiB
check "a new process restores deleted rules" until_ok 10 returns refused "$service 8080"
