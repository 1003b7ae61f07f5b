#!/bin/bash
# Runs each destructive operation of losses_table.py on every path, with and without a loss that it
# does not name. Usage: losses.sh [OPERATION...]
network=own
# shellcheck source=tests/integration/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || exit 1
export SLUICE_DUCKDB
mkdir "$work/store"
echo "a passphrase for this test" >"$work/passphrase"
must "a node starts" cluster_up "$work/cluster" --nodes 1 --workers 1 --set lanes=1 \
    --set tls=off --set limits=off --set kafka=on --set store-directory="$work/store"
must "the backup starts" exits 0 \
    "$sluice" store set "file://$work/store/p" --passphrase-file "$work/passphrase"
check "all checks pass" timeout --foreground 1500 /usr/bin/python3 -B \
    "$repo/tests/integration/recovery/losses.py" "$sluice" "$@"
