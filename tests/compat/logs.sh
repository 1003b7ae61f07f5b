#!/bin/bash
# Log groups on three nodes: the CloudWatch Logs API, a restart, and both kinds of backup.
. "$(dirname "${BASH_SOURCE[0]}")/compat.bash"

export COMPAT_SLUICE=$sluice COMPAT_DIR=$work/cluster SLUICE_SECRET="a passphrase for backups"
mkdir "$work/store"
nodes=(--workers 0 --set limits=off --set "store-directory=$work/store")
must "three nodes start" cluster_up "$COMPAT_DIR" --nodes 3 "${nodes[@]}"
program 100 "$python" "$compat/logs.py"
nodes_well "$COMPAT_DIR"

settings() { "$sluice" -o json logs list | jq -S 'map(del(.created_ms))'; }
events() { "$sluice" logs tail "$1" --since oldest; }
settings >"$work/settings"
events e >"$work/events"
check "--since takes the AWS CLI's form" cmp "$work/events" <("$sluice" logs tail e --since 30d)
must "the nodes stop" "$cluster" down --dir "$COMPAT_DIR"
must "and start again" cluster_up "$COMPAT_DIR"
check "the events are unchanged" cmp "$work/events" <(events e)
must "a backup file is written" "$sluice" cluster backup "$work/backup"
must "the continuous backup starts" "$sluice" store set "file://$work/store/a" \
    --passphrase-file <(echo "$SLUICE_SECRET")
backed_up() { "$sluice" -o json store describe | jq -e '.backup.recovery_ms > 0' >/dev/null; }
must "and reaches a recovery point" until_ok 60 backed_up
must "the nodes stop again" "$cluster" down --dir "$COMPAT_DIR"

must "a new cluster starts" cluster_up "$work/restored" --nodes 1 --workers 0
must "the file is restored" "$sluice" cluster restore "$work/backup"
check "the groups have their settings" diff "$work/settings" <(settings)
check "and can be read" until_ok 10 events keyed

must "another cluster starts" cluster_up "$work/recovered" --nodes 3 "${nodes[@]}"
must "the store is restored" "$sluice" cluster restore "file://$work/store/a" --force
same_events() { cmp -s "$work/events" <(events e); }
check "with the events, and without the deleted ones" until_ok 30 same_events
