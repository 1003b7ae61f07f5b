#!/bin/bash
# Tests the background work on lease tables, time to live and the removal of empty applications,
# while one of three nodes is down. Then restores the tables from a backup.
. "$(dirname "${BASH_SOURCE[0]}")/compat.bash"

dir=$work/cluster
must "three nodes start" cluster_up "$dir" --nodes 3 --workers 0
export COMPAT_SLUICE=$sluice COMPAT_CLUSTER=$cluster COMPAT_DIR=$dir
program 90 "$python" "$compat/table_expiry.py" expiry
must "the node restarts" "$cluster" start 3 --dir "$dir"
nodes_well "$dir"

echo "a passphrase for the test" >"$work/passphrase"
mkdir "$work/backup"
backup=("$work/backup" --passphrase-file "$work/passphrase")
must "a backup is written" exits 0 "$sluice" cluster backup "${backup[@]}"
must "the cluster stops" "$cluster" down --dir "$dir"
must "another one starts" cluster_up "$work/restored" --nodes 1 --workers 0
must "the backup is restored" exits 0 "$sluice" cluster restore "${backup[@]}"
program 30 "$python" "$compat/table_expiry.py" restored
