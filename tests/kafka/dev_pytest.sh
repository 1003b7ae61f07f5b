#!/bin/bash
# The Python package's pytest fixture and DevCluster, and the examples of the manual's page on CI.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../compat/compat.bash"

python=$("$repo/tests/kafka/install" python)/bin/python
wheel=$("$repo/client/python/wheel")
must "the wheel is installed" exits 0 \
    "$python" -m pip install --no-index --disable-pip-version-check --target "$work/site" "$wheel"
unset "${!AWS_@}"
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB PATH=$build:$PATH PYTHONPATH=$work/site:$PYTHONPATH TMPDIR=$work/tmp
mkdir "$TMPDIR"
cd "$work" || exit 1
program 120 "$python" "$repo/tests/kafka/dev_pytest.py" "$repo/deploy/manual/start/ci.md"
