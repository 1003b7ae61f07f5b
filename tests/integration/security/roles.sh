#!/bin/bash
# Roles on three nodes: the IAM API, sessions, jobs with roles, the loss of a node, and a restore
# into a cluster without authentication.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB AWS_EC2_METADATA_DISABLED=true SLUICE_SECRET="the passphrase of the backup"

run_parts() {
    timeout 600 /usr/bin/python3 -B "$repo/tests/integration/security/$1.py" "$sluice" "${@:2}"
}

must "three nodes start" cluster_up "$work/cluster" --nodes 3 --workers 1
check "IAM and STS" run_parts roles roles policies sessions restrictions command_line
check "jobs" run_parts roles_jobs delivery function_and_mapping mistakes query session_as_owner
check "security settings" run_parts roles_fields unknown_roles ignored_fields
"$sluice" role assume reader -o json >"$work/session.json"
output=$(
    eval "$("$sluice" role assume reader)"
    env -u SLUICE_CERT -u SLUICE_KEY "$sluice" cluster status 2>&1 || true
)
check "the native port authorizes a session" grep -q "assumed-role/reader/sluice" <<<"$output"
leader=$("$sluice" cluster status -o json | jq .controller_leader)
must "the controller's leader is killed" "$cluster" kill "$leader" --dir "$work/cluster"
ROLES_DEAD=$leader ROLES_SESSION=$work/session.json check "two nodes" run_parts roles node_loss
check "the audit log names a session" grep -qr '"user":"role/reader","session":"visit"' \
    "$work"/cluster/node-*/data/audit
must "a backup is made" "$sluice" cluster backup "$work/backup"
"$cluster" down --dir "$work/cluster"

must "a new node starts" cluster_up "$work/second" --nodes 1 --workers 0 --set auth=off
must "the backup is restored" "$sluice" cluster restore "$work/backup"
check "the restored roles" run_parts roles restored
check "servers that a template names" run_parts roles_fields endpoints
