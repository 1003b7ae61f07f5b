#!/bin/bash
# Tests with boto3 and the AWS CLI how on-demand streams grow, change mode and shrink, and a
# partition key that is too hot for any number of shards. 30 days pass in 26 s. The shards save no
# capacity, so they throttle as those of Kinesis do.
. "$(dirname "${BASH_SOURCE[0]}")/compat.bash"

# the parts of these operations that Debian's clients do not support yet
export AWS_DATA_PATH=$compat/models
export SLUICE=$sluice
dir=$work/scaling
must "three nodes start, with limits" cluster_up "$dir" --nodes 3 --set tls=off --set time-scale=100000 \
    --set saved-capacity-s=0
program 300 "$python" "$compat/scaling.py"
nodes_well "$dir"
