#!/bin/bash
# Python functions on three nodes: the included boto3, role credentials, the loss of a node, and the
# details of Lambda's environment and of its mappings.
. "$(dirname "${BASH_SOURCE[0]}")/compat.bash"

export COMPAT_SLUICE=$sluice COMPAT_DIR=$work/cluster SLUICE_WORKER_FUNCTION_FILES=64MiB
must "three nodes start" cluster_up "$COMPAT_DIR" --nodes 3 --workers 1 --set limits=off
program 200 "$python" "$compat/runtimes.py" \
    missing_runtimes surroundings credentials mappings node_loss
