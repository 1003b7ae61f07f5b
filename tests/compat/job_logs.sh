#!/bin/bash
# Logs and CloudWatch metrics of jobs on three nodes, with `aws logs tail` and the loss of a node.
. "$(dirname "${BASH_SOURCE[0]}")/compat.bash"

export COMPAT_SLUICE=$sluice COMPAT_DIR=$work/cluster SLUICE_WORKER_FUNCTION_FILES=16MiB
export AWS_EC2_METADATA_DISABLED=true PYTHONUNBUFFERED=1
mkdir -p "$COMPAT_DIR/node-1"
echo 'function-endpoints = role' >"$COMPAT_DIR/node-1/worker.conf" # for the warning in the logs
must "three nodes start" cluster_up "$COMPAT_DIR" --nodes 3 --workers 1 --set limits=off \
    --set time-scale=60
program 200 "$python" "$compat/job_logs.py" "$@"
