#!/bin/bash
# tests/registries lease_tables: compares random expressions with dynalite (SEED selects others),
# and runs two lifion-kinesis workers through a split and the loss of a node.
. "$(dirname "${BASH_SOURCE[0]}")/../compat/compat.bash"

here=$repo/tests/registry/lease_tables
must "Node.js is installed" node_ready
modules=$COMPAT_MODULES/lease_tables
if ! cmp -s "$here/package.json" "$modules/.installed"; then
    install -D -m 644 "$here/package.json" "$modules/package.json"
    must "the libraries are installed" \
        npm install --prefix "$modules" --ignore-scripts --no-audit --no-fund --loglevel=error
    cp "$here/package.json" "$modules/.installed"
fi
dir=$work/cluster
must "three nodes start" cluster_up "$dir" --nodes 3 --workers 0 --set limits=off --set tls=off
export NODE_PATH=$modules/node_modules PYTHONPATH=$compat:$PYTHONPATH AWS_EC2_METADATA_DISABLED=true
export COMPAT_NODE=$node COMPAT_CLUSTER=$cluster COMPAT_DIR=$dir
program 120 "$python" "$here/expressions.py"
program 120 "$python" "$here/lifion.py"
nodes_well "$dir"
