#!/bin/bash
# Tests the Python package: builds the wheel, installs it in an empty environment, uses it against
# three nodes of which one is killed, and runs the manual's examples.
. "$(dirname "${BASH_SOURCE[0]}")/compat.bash"

# needs no registry once its tools are installed, which tests/run does first
wheel=$("$repo/client/python/wheel")
must "there is a wheel" [ -f "$wheel" ]
must "an empty environment" "$python" -m venv "$work/venv"
must "the wheel needs nothing else" exits 0 "$work/venv/bin/pip" install --no-index --disable-pip-version-check "$wheel"
licenses=("$work"/venv/lib/*/site-packages/sluice_streams-*.dist-info/licenses)
for library in "$work"/venv/lib/*/site-packages/sluice_streams.libs/*; do
    name=$(basename "$library" | sed -E 's/-[0-9a-f]{8}.*//')
    notice=$(awk -v name="$name.so" 'index($1, name) == 1 { print $2 }' "${licenses[0]}/README")
    check "the wheel has the license of $name" grep -q Copyright "${licenses[0]}/$notice"
done
dir=$work/cluster
must "three nodes start" cluster_up "$dir" --nodes 3 --set limits=off --set 'zone=z{N}'
cd "$work" || exit 1
export PYTHONPATH=$compat:$PYTHONPATH SLUICE_CLUSTER="$cluster" SLUICE_CLUSTER_DIR=$dir SLUICE_PAGE=$repo/deploy/manual/clients/python.md
program 60 "$work/venv/bin/python" "$compat/python_zones.py"
program 200 "$work/venv/bin/python" "$compat/python_package.py"
export SLUICE_PROGRAM=$sluice
program 200 "$work/venv/bin/python" "$compat/python_producer.py"
program 200 "$work/venv/bin/python" "$compat/python_consumer.py"
nodes_well "$dir"
