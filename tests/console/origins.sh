#!/bin/bash
# Web pages against a node and a worker without authentication, in Chromium: foreign pages and DNS
# rebinding get nothing, while listed origins, the console and other programs work.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"

chromium=$(command -v chromium) || { say "skipped: there is no chromium"; exit 77; }
modules=$("$repo/tests/compat/modules") || { say "FAIL: cannot install the Node modules"; exit 1; }
node=$(echo "$modules"/node_modules/node-linux-*/bin/node)
[ -x "$node" ] || node=node

free_ports
base=$ports_base
native=127.0.0.1:$base aws=$((base + 1)) admin=$((base + 2)) private=$((base + 3))
worker=$((base + 4)) pages=$((base + 5)) tunnel=$((base + 6))
export SLUICE_ENDPOINTS=$native

start_node() { # FLAG...
    env -u SLUICE_ENDPOINTS "$sluiced" --data "$work/data" --lanes 1 --listen "$native" \
        --kinesis "127.0.0.1:$aws" --admin "127.0.0.1:$admin" \
        --private-endpoints "inside=127.0.0.1:$private" "$@" >>"$work/log" 2>&1 &
    node_pid=$!
    started_pids+=("$node_pid")
    until_ok 20 curl -sf -o /dev/null "http://127.0.0.1:$admin/health/ready" &&
        until_ok 20 curl -s -o /dev/null "http://127.0.0.1:$private/"
}
stop_node() { kill "$node_pid" && wait "$node_pid"; }
has_status() { # STATUS CURL_ARGUMENT...
    local got
    got=$(curl -s -m 60 -o "$work/out" -w '%{http_code}' "${@:2}")
    : >"$work/err"
    [ "$got" = "$1" ] || { say "status $got instead of $1"; return 1; }
}

check "an invalid origin stops the start" \
    exits 2 timeout 20 "$sluiced" --data "$work/data" --allowed-origins http://a.test/
check "and is named" says 'allowed-origins: "http://a.test/" is not an origin'

# A variable, because the test must also run against a version that does not know the setting.
export SLUICE_ALLOWED_ORIGINS=http://listed.test:$pages,http://console.test:$admin
must "a node starts" start_node
unset SLUICE_ALLOWED_ORIGINS
"$build/sluice-worker" --endpoints "$native" --metrics "127.0.0.1:$worker" --queries off \
    --statements 0 --functions unprotected --function-folder "$work/functions" \
    >"$work/worker.log" 2>&1 &
worker_pid=$!
started_pids+=("$worker_pid")
must "a worker starts" until_ok 20 curl -sf -o /dev/null "http://127.0.0.1:$worker/metrics"
must "a stream" "$sluice" stream create orders

# The function returns the status that its runtime API gives a page. That API responds only during
# an invocation.
mkdir "$work/code"
cat >"$work/code/bootstrap" <<'END'
#!/bin/bash
api=http://$AWS_LAMBDA_RUNTIME_API/2018-06-01/runtime/invocation
while id=$(curl -sS -D - -o /dev/null "$api/next" | tr -d '\r' |
    sed -n 's/^lambda-runtime-aws-request-id: //Ip'); do
    status=$(curl -sS -o /dev/null -w '%{http_code}' -H 'Origin: http://a.test' -d 1 "$api/x/error")
    curl -sS -o /dev/null -d "$status" "$api/$id/response"
done
END
chmod +x "$work/code/bootstrap"
must "a function" "$sluice" function create probe --runtime provided.al2023 --handler none \
    --folder "$work/code" --timeout 60
must "runs" until_ok 20 exits 0 "$sluice" function invoke probe
check "its runtime API refuses pages" says '^403$'

check "pages in a browser" env CONSOLE_MODULES="$modules" CONSOLE_CHROMIUM="$chromium" \
    "$node" "$repo/tests/console/origins.mjs" \
    "$(jq -n "{aws: $aws, admin: $admin, private: $private, worker: $worker, pages: $pages,
               tunnel: $tunnel}")"

# Cases that a browser does not send to a plaintext port, or does not expose to the page.
foreign=(-H 'Origin: https://foreign.test')
for port in "$aws" "$admin" "$private"; do
    check "HTTP/2 is guarded on port $port" \
        has_status 403 --http2-prior-knowledge "${foreign[@]}" -X OPTIONS "http://127.0.0.1:$port/"
    check "the refusal says what to set" \
        says 'add https://foreign.test to the setting allowed-origins'
done
check "a large body is refused before it arrives" has_status 403 "${foreign[@]}" \
    -H 'Content-Length: 40000000' -d x "http://127.0.0.1:$aws/2015-03-31/functions"
for port in "$admin" "$worker"; do
    check "a program uses any host name on port $port" has_status 200 -H 'Host: any.test' \
        -A 'Mozilla/5.0 (Windows NT 10.0; en-US) PowerShell/7.4.0' "http://127.0.0.1:$port/metrics"
done
check "refusals are counted" \
    grep -q '^sluice_origin_refused_total [1-9]' <(curl -s "http://127.0.0.1:$admin/metrics")
check "and logged" grep -q 'add http://foreign.test:[0-9]* to the setting' "$work/log"

kill "$worker_pid" && wait "$worker_pid"
stop_node
(umask 077 && echo 'ADMIN a-secret-for-this-test' >"$work/administrator")
rm -r "$work/data"
must "a node with authentication starts" start_node --auth on --administrator "$work/administrator"
api=(-u ADMIN:a-secret-for-this-test -d '{}' "http://127.0.0.1:$admin/api/stream_list")
must "a program signs in" until_ok 20 has_status 200 "${api[@]}"
check "it answers every preflight as AWS does" has_status 200 -i "${foreign[@]}" -X OPTIONS \
    -H 'Access-Control-Request-Method: POST' "http://127.0.0.1:$aws/"
check "with a wildcard" says '^Access-Control-Allow-Origin: \*'
rebound=(-H "Host: rebound.test:$admin" -A 'Mozilla/5.0 Gecko/20100101')
check "its console opens by any name" has_status 200 "${rebound[@]}" "http://127.0.0.1:$admin/"
check "a rebinding page needs credentials for metrics" \
    has_status 401 "${rebound[@]}" "http://127.0.0.1:$admin/metrics"
check "a local program does not" has_status 200 -H 'Host: a.test' "http://127.0.0.1:$admin/metrics"
check "a foreign form cannot use cached Basic credentials" \
    has_status 403 "${foreign[@]}" "${api[@]}"
stop_node
