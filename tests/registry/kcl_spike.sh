#!/bin/bash
# A default KCL follows a single split, and then a tenfold spike. Prints its greatest delays.
. "$(dirname "${BASH_SOURCE[0]}")/../compat/compat.bash"

COMPAT_KCL=$("$repo/tests/registry/kcl/build" 3.5.1) || exit
dir=$work/cluster
must "three nodes start" cluster_up "$dir" --nodes 3 --set tls=off
export COMPAT_KCL COMPAT_SLUICE=$sluice COMPAT_WORK=$work PYTHONPATH=$compat:$PYTHONPATH
export AWS_REGION=$AWS_DEFAULT_REGION AWS_EC2_METADATA_DISABLED=true
program 900 "$python" "$repo/tests/registry/kcl_spike.py"
nodes_well "$dir"
