#!/bin/bash
# Tests deliveries to an HTTP endpoint that validates Firehose's published format.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

port=$(free_port)
/usr/bin/python3 "$stores/endpoint.py" "$port" >"$work/endpoint.log" 2>&1 &
started_pids+=($!)
export STORE_HTTP=http://127.0.0.1:$port
must "the endpoint runs" curl -s --retry 30 --retry-delay 1 --retry-connrefused -o /dev/null "$STORE_HTTP"
must "certificates are made" certificates
port=$(free_port)
/usr/bin/python3 "$stores/endpoint.py" "$port" "$work/server.pem" "$work/server.key" >>"$work/endpoint.log" 2>&1 &
started_pids+=($!)
export STORE_HTTPS=https://127.0.0.1:$port
must "so does one with TLS" curl -s --cacert "$work/ca.pem" --retry 30 --retry-delay 1 --retry-connrefused -o /dev/null "$STORE_HTTPS"
stories http
cat "$work/endpoint.log"
