#!/bin/bash
# The console in a browser shows and edits quotas.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../compat/compat.bash"

chromium=$(command -v chromium) || { say "skipped: chromium is not installed"; exit 77; }
must "Node.js is installed" node_ready
must "a node starts" cluster_up "$work/cluster" --nodes 1 --workers 0
must "a stream" exits 0 "$sluice" stream create orders --shards 3
must "a default" exits 0 "$sluice" quota set --default users --bytes-in 10MiB
must "a quota" exits 0 "$sluice" quota set --user admin --bytes-out 1000001 --connections 9
check "the page" env CONSOLE_MODULES="$COMPAT_MODULES" CONSOLE_CHROMIUM="$chromium" \
    "$node" "$repo/tests/console/quotas.mjs"
check "has changed only the edited values" \
    [ "$("$sluice" -o json quota list | jq -c '.[-1].quotas')" = \
    '{"bytes_in":-1,"bytes_out":1000001,"shards":3}' ]
