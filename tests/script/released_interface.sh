#!/bin/bash
# Compares flags, settings, metrics, table columns, JSON fields and C symbols with those of the last
# release. With --record RELEASE, records them instead. See ../released/README.md.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"
SLUICE_DUCKDB=$("$root/client/query/library" "$root/build-duckdb") || exit 1
unset "${!AWS_@}"
mkdir "$work/store"
node_start --lanes 1 --store-directory "$work/store"
SLUICE_DUCKDB=$SLUICE_DUCKDB AWS_EC2_METADATA_DISABLED=true PYTHONPATH=$root/tests/lib \
    python3 -B "$root/tests/released/check.py" "$build" "$work" "$@"
