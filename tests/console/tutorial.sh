#!/bin/bash
# Builds the pipeline of deploy/manual/start/tutorial.md in a browser, through the console of `sluice dev`
# alone. The names, statements, log lines and expected rows are read from that page.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../stores/stores.bash"

if [ -z "${own_network:-}" ]; then
    say "the tutorial uses the default ports, so it needs a network namespace"
    trap - EXIT
    rm -rf "$work"
    exit 77
fi
chromium=$(command -v chromium) || { say "skipped: chromium is not installed"; exit 77; }
modules=$("$repo/tests/compat/modules")
node=$(echo "$modules"/node_modules/node-linux-*/bin/node)
[ -x "$node" ] || node=node
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB

free_port() { echo 5432; } # for postgres_start
must "PostgreSQL starts" postgres_start
postgres=${started_pids[0]}

cd "$work" || exit 1
"$sluice" dev >dev.log 2>&1 &
dev=$!
started_pids+=("$dev")
must "Sluice is ready" until_ok 10 grep -q 'is ready' dev.log

check "the tutorial in a browser" env CONSOLE_MODULES="$modules" CONSOLE_CHROMIUM="$chromium" \
    CONSOLE_SLUICE="$sluice" ADMIN_ENDPOINTS=http://127.0.0.1:4571 \
    "$node" "$repo/tests/console/tutorial.mjs"
kill "$dev"
kill -INT "$postgres"
wait
