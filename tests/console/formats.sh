#!/bin/bash
# The console in a browser creates a registry's connection, declares formats and decodes records.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

chromium=$(command -v chromium) || { say "skipped: chromium is not installed"; exit 77; }
must "Node.js is installed" node_ready
must "a node and a worker start" kafka_up --nodes 1 --workers 1
export REGISTRY=http://127.0.0.1:8081 HOSTILE='<img src=x onerror=alert(1)>'
in_background "$work/registry.log" /usr/bin/python3 "$repo/tests/lib/mock_registry.py" 8081
must "a schema" until_ok 10 curl -fso /dev/null "$REGISTRY/subjects/notes-value/versions" \
    -d '{"schema": "\"string\""}'

must "a stream" exits 0 "$sluice" stream create notes --shards 1
# Schema 1 and a string of 28 bytes, and then a record without a prefix.
printf '\0\0\0\0\1\70%s\nplain\n' "$HOSTILE" >"$work/records"
must "its records" exits 0 "$sluice" put notes "$work/records" --raw
check "the pages" env CONSOLE_MODULES="$COMPAT_MODULES" CONSOLE_CHROMIUM="$chromium" \
    CONSOLE_SLUICE="$sluice" "$node" "$repo/tests/console/formats.mjs"
kafka_check_nodes
