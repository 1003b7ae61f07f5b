#!/bin/bash
# A key's policy is enforced on every path, and neither a copy nor a view escapes a restriction.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB AWS_EC2_METADATA_DISABLED=true
mkdir -p "$work/stores/a"
echo 'a passphrase for this test' >"$work/passphrase"
must "a node starts" cluster_up "$work/cluster" --nodes 1 --workers 1 \
    --set store-directory="$work/stores" --set time-scale=60
must "the backup starts" exits 0 "$sluice" store set "file://$work/stores/a" \
    --passphrase-file "$work/passphrase"
check "all checks pass" timeout 600 /usr/bin/python3 -B \
    "$repo/tests/integration/security/key_policies.py" "$sluice" "$@"
