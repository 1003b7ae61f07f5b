#!/bin/bash
# Tests the background work on lease tables, time to live and the removal of empty applications,
# while one of three nodes is down. Then restores the tables from the continuous backup.
. "$(dirname "${BASH_SOURCE[0]}")/compat.bash"

dir=$work/cluster
mkdir "$work/store"
settings=(--workers 0 --set "store-directory=$work/store" --set time-scale=30 --set tls=off)
must "three nodes start" cluster_up "$dir" --nodes 3 "${settings[@]}"
export COMPAT_SLUICE=$sluice COMPAT_CLUSTER=$cluster COMPAT_DIR=$dir
program 90 "$python" "$compat/table_expiry.py" expiry
must "the node restarts" "$cluster" start 3 --dir "$dir"
nodes_well "$dir"

backed_up() { "$sluice" -o json store describe | jq -e ".backup.recovery_ms > $1" >/dev/null; }
echo "a passphrase for the test" >"$work/passphrase"
backup=("file://$work/store/tables" --passphrase-file "$work/passphrase")
must "the backup starts" exits 0 "$sluice" store set "${backup[@]}"
must "it has the tables" until_ok 20 backed_up "$(now_ms)"
must "the cluster stops" "$cluster" down --dir "$dir"
must "another one starts" cluster_up "$work/restored" --nodes 1 "${settings[@]}"
must "the backup is restored" exits 0 "$sluice" cluster restore "${backup[@]}"
program 30 "$python" "$compat/table_expiry.py" restored
