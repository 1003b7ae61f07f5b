#!/bin/bash
# Creates and deletes streams, groups, applications, users, jobs and connections on three nodes and
# a worker, and requires flat memory in the second half.
#
# Usage: churn.sh [SECONDS [ACTIVITY...]]
#   SECONDS   how long to run (default: 300)
#   ACTIVITY  runs only these functions of churn.py, to locate a leak
network=own
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test measures Sluice's processes"
    exit 77
fi
seconds=${1:-300}
# The usage ledger keeps deleted streams for 400 days. A long run lets those pass in its first
# third. A short one cannot, and allows for the ledger's growth instead.
export CHURN_TIME_SCALE=$((seconds >= 1800 ? 400 * 86400 * 3 / seconds : 1))
# Small limits let caches, logs and the tables of producers fill in the first half.
must "three nodes and a worker start" kafka_up_secure --workers 1 --set lanes=2 \
    --set memory-budget=256MiB --set producers-per-shard=256 --set limits=off \
    --set time-scale=$CHURN_TIME_SCALE
PYTHONPATH=$repo/tests/permissions:$PYTHONPATH
check "memory is flat" timeout $((seconds + 300)) "$python" "$kafka_tests/churn.py" "$seconds" \
    "${@:2}"
kafka_check_nodes
