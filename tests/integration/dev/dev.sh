#!/bin/bash
# `sluice dev`: jobs as an unprivileged user, restarts, signals, and each error message.
. "$(dirname "${BASH_SOURCE[0]}")/dev.bash"

# The programs are copied, because an unprivileged user may be unable to read the build directory.
shared=$(mktemp -d "/tmp/sluice dev.XXXXXX")
trap 'status=$?; rm -rf "$shared"; (exit "$status") && finish || finish' EXIT
chmod 755 "$shared"
mkdir "$shared/bin" "$shared/path" "$shared/code"
install -d -m 777 "$shared/home"
copy() { ln "$1" "$2" 2>/dev/null || cp "$1" "$2"; }
copy "$sluice" "$shared/bin"
dir="$shared/home/my cluster"
user=(env "PATH=$shared/path")
if [ "$(id -u)" -eq 0 ]; then
    user=(setpriv --reuid nobody --regid nogroup --clear-groups "${user[@]}")
fi
command=("${user[@]}" "$shared/bin/sluice" dev --dir "$dir")
choose_ports

# fails_with PATTERN COMMAND...: exits with 1 and prints nothing but one line that matches.
fails_with() {
    exits 1 "${@:2}" && says "$1" && [ "$(cat "$work/out" "$work/err" | wc -l)" -eq 1 ]
}

# ---- missing programs ----

check "sluiced is missing" fails_with 'sluiced is not in PATH' "${command[@]}" "${ports[@]}"
copy "$sluiced" "$shared/path"
check "the demo needs a worker" \
    fails_with 'sluice-worker is not in PATH' "${command[@]}" "${ports[@]}" --demo
check "a failed check creates nothing" [ ! -e "$dir" ]
must "it starts without a worker" dev_start "${command[@]}"
check "and warns" grep -q 'warning: jobs will not run: sluice-worker' "$work/dev.err"
check "SIGHUP stops it" dev_stop HUP
copy "$build/sluice-worker" "$shared/bin"
copy "$build/sluice-function" "$shared/bin"
check "the demo needs sluice-query" \
    fails_with 'sluice-query is not in PATH' "${command[@]}" "${ports[@]}" --demo
copy "$build/sluice-query" "$shared/bin"
if [ ! -e /usr/lib/sluice/libduckdb.so ]; then
    check "the demo needs DuckDB" fails_with 'cannot run the demo: .*libduckdb.so' \
        env -u SLUICE_DUCKDB "${command[@]}" "${ports[@]}" --demo
fi
copy "$SLUICE_DUCKDB" "$shared/bin"
check "two equal ports" exits 2 "${command[@]}" --port 4571
check "an empty directory name" exits 2 "$sluice" dev --dir ''
check "a file as the directory" \
    fails_with 'Not a directory' "$sluice" dev --dir "$sluice" "${ports[@]}"
if [ "$(id -u)" -eq 0 ]; then
    install -d -m 755 "$shared/sudo" "$shared/sudo/node-data"
    check "a directory left by another user" fails_with 'node-data: it belongs to another user' \
        "${user[@]}" "$shared/bin/sluice" dev --dir "$shared/sudo" "${ports[@]}"
fi

# ---- jobs ----

must "it starts despite variables for another cluster" dev_start env SLUICE_CA="$work/none" \
    SLUICE_ENDPOINTS="127.0.0.1:$((ports_base + 5))" SLUICE_TLS=on SLUICE_WORKER_CA="$work/none" \
    "${command[@]}"
check "it has two children" [ "${#children[@]}" -eq 2 ]
check "it prints no warning" [ ! -s "$work/dev.err" ]
for expected in "http://127.0.0.1:$((ports_base + 2))" "http://127.0.0.1:$((ports_base + 1))" \
    "SLUICE_ENDPOINTS=$endpoint" "$dir/logs" "without a sandbox"; do
    check "it prints '$expected'" grep -qF "$expected" "$work/dev.out"
done
listening=$(ss -Hltn "sport >= $ports_base and sport <= $((ports_base + 2))" |
    awk '$4 !~ /^\[::1\]:/ { print $4 }' | sort -u | xargs)
check "it listens only on loopback" \
    [ "$listening" = "$endpoint 127.0.0.1:$((ports_base + 1)) 127.0.0.1:$((ports_base + 2))" ]
check "a second instance" fails_with "another 'sluice dev' is using" "${command[@]}" "${ports[@]}"
check "a port in use" fails_with "port $ports_base is already in use.* --port" \
    "$sluice" dev --dir "$work/other" "${ports[@]}"

must "a stream" exits 0 client stream create numbers
must "another stream" exits 0 client stream create doubled
echo '{"n":21}' | client put numbers 2>/dev/null
must "a query" exits 0 \
    client query create double 'INSERT INTO doubled SELECT n * 2 AS n FROM numbers'
must "a connection" exits 0 client connection create disk --kind files --address out
must "a delivery" exits 0 client delivery create save --from doubled --to files:n/ --every 1s
cat >"$shared/code/bootstrap" <<'END'
#!/usr/bin/python3
import os
import time
import urllib.request

url = f"http://{os.environ['AWS_LAMBDA_RUNTIME_API']}/2018-06-01/runtime/invocation"
while True:
    event = urllib.request.urlopen(f"{url}/next")
    request_id = event.headers["Lambda-Runtime-Aws-Request-Id"]
    body = event.read()
    time.sleep(0.5 if b"wait" in body else 0)
    urllib.request.urlopen(f"{url}/{request_id}/response", body.upper())
END
chmod +x "$shared/code/bootstrap"
must "a function" exits 0 client function create upper --runtime provided.al2023 --handler none \
    --folder "$shared/code" --timeout 30s
check "the function runs" until_ok 10 exits 0 client function invoke upper --event '"quiet"'
check "and returns its result" says '"QUIET"'
check "the query's result reaches a file" until_ok 10 has_file_with "$dir/files" '{"n":42}'
if [ "$(id -u)" -eq 0 ]; then
    # responds USER PORT: the port sends that user something, or waits for more of a request.
    responds() {
        setpriv --reuid "$1" --regid "$1" --clear-groups /usr/bin/python3 -c '
import socket, sys
peer = socket.create_connection(("127.0.0.1", int(sys.argv[1])), 2)
try:
    sys.exit(not peer.recv(1))
except TimeoutError:
    pass' "$2"
    }
    # These include the worker's ports for the function's events and for its AWS requests.
    open_ports=$(ss -Hltnp | grep -E "pid=(${children[0]}|${children[1]})," |
        awk '$4 ~ /^127/ { sub(/.*:/, "", $4); print $4 }' | sort -u)
    check "node and worker listen" [ "$(wc -w <<<"$open_ports")" -ge 5 ]
    check "the owner is admitted" responds "$(id -u nobody)" "$ports_base"
    for port in $open_ports; do
        # The worker accepts connections for events only during a call.
        "$sluice" --endpoint "$endpoint" function invoke upper --event '"wait"' >/dev/null &
        check "port $port closes the connection of another user" exits 1 responds 60002 "$port"
        wait $!
    done
    check "the log explains it" grep -q 'connection of another user' "$dir/logs/node.log"
fi
check "SIGINT stops it" dev_stop INT
check "silently" [ ! -s "$work/dev.err" ]

# ---- restarts and crashes ----

choose_ports
must "it starts again, on other ports" dev_start "${command[@]}" --functions off --queries off
[ "$(id -u)" -ne 0 ] || check "without such code it admits all users" responds 60002 "$ports_base"
check "the record is still there" [ "$(client get numbers)" = '{"n":21}' ]
check "the previous log is kept" grep -q 'is ready' "$dir/logs/node.log.1"
kill -KILL "$dev"
await_end "$dev" 5
check "its children exit after SIGKILL" until_ok 5 children_have_exited

for child in sluiced:node sluice-worker:worker; do
    must "it starts after a crash" dev_start "${command[@]}"
    kill -KILL "$(pgrep -P "$dev" -x "${child%:*}")"
    check "it fails when the ${child#*:} dies" ends_with 1 30 "$dev"
    check "and names it" [ "$(cat "$work/dev.err")" = \
        "sluice: the ${child#*:} was killed by signal 9 (Killed); see $dir/logs/${child#*:}.log" ]
    check "and stops the other child" children_have_exited
done

rm "$dir/logs/node.log"
"${command[@]}" "${ports[@]}" >&- 2>&- &
dev=$!
started_pids+=("$dev")
check "the node logs although the output is closed" \
    until_ok 5 grep -qs 'is ready' "$dir/logs/node.log"
check "and it stops normally" dev_stop TERM

echo damaged >"$dir/node-data/identity"
check "a node that cannot start" exits 1 "${command[@]}" "${ports[@]}"
check "is reported" says 'the node exited with status'
check "with the reason from its log" says '^  .*identity'
