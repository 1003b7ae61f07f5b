#!/bin/bash
# The console's editor shows what an update of a query keeps and rebuilds, in a browser.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"

chromium=$(command -v chromium) || { say "skipped: chromium is not installed"; exit 77; }
modules=$("$repo/tests/compat/modules")
node=$(echo "$modules"/node_modules/node-linux-*/bin/node)
[ -x "$node" ] || node=node
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB

must "a node and a worker start" cluster_up "$work/cluster" --nodes 1 --workers 1
check "the editor in a browser" env CONSOLE_MODULES="$modules" CONSOLE_CHROMIUM="$chromium" \
    CONSOLE_SLUICE="$sluice" "$node" "$repo/tests/console/query_edits.mjs"
