#!/bin/bash
# On-demand streams accept spikes and files, also without a node, and UpdateShardCount takes few
# generations.
. "$(dirname "${BASH_SOURCE[0]}")/compat.bash"

dir=$work/cluster
must "three nodes start" cluster_up "$dir" --nodes 3 --set tls=off
export AWS_DATA_PATH=$compat/models COMPAT_SLUICE=$sluice COMPAT_CLUSTER=$cluster COMPAT_DIR=$dir
program 400 "$python" "$compat/spikes.py"
nodes_well "$dir"
