#!/bin/bash
# The Avro decoder agrees with fastavro on random schemas, values and later schema versions.
# SEEDS=n runs more seeds.
set -euo pipefail
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$repo/tests/lib/checks.bash"
export SLUICE_FORMAT_DECODE=${SLUICE_BUILD:-$repo/build}/sluice-format-decode
installed=$("$repo/tests/kafka/install" serializers)
exec "$installed/bin/python" "$repo/tests/formats/avro_random.py" "${SEEDS:-300}"
