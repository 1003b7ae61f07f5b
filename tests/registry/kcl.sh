#!/bin/bash
# tests/registries kcl [newest|older|oldest]: runs two workers of AWS's KCL in Java with Sluice as
# the only server, in version 3.5.1 (fan-out), 2.7.2 or 1.15.3 (polling). Takes about six minutes,
# mostly in KCL's waits.
. "$(dirname "${BASH_SOURCE[0]}")/../compat/compat.bash"

COMPAT_KCL=$("$repo/tests/registry/kcl/build")
must "the KCL is there" [ -d "$COMPAT_KCL/3.5.1/classes" ]
dir=$work/cluster
must "three nodes start" cluster_up "$dir" --nodes 3 --set limits=off --set tls=off
export COMPAT_KCL COMPAT_SLUICE=$sluice COMPAT_CLUSTER=$cluster COMPAT_DIR=$dir COMPAT_WORK=$work
export PYTHONPATH=$compat:$PYTHONPATH
program 900 "$python" "$repo/tests/registry/kcl.py" "$@"
nodes_well "$dir"
