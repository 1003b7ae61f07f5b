#!/bin/bash
# Tests deliveries to a mock OpenSearch that is busy, returns errors, or rejects the password.
# tests/registry/opensearch.sh uses a real one.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

port=$(free_port)
/usr/bin/python3 "$stores/bulk.py" "$port" >"$work/bulk.log" 2>&1 &
started_pids+=($!)
export STORE_BULK=http://127.0.0.1:$port
must "the stand-in runs" curl -s --retry 30 --retry-delay 1 --retry-connrefused -o /dev/null "$STORE_BULK"
stories opensearch
cat "$work/bulk.log"
