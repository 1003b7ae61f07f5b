#!/bin/bash
# The Avro decoder reads the sample files of Apache Avro, which are in its test jar.
set -euo pipefail
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$repo/tests/lib/checks.bash"
export SLUICE_FORMAT_DECODE=${SLUICE_BUILD:-$repo/build}/sluice-format-decode
version=1.12.0
installed=$("$repo/tests/kafka/install" serializers)
jar=$installed/avro-$version-tests.jar
[ -e "$jar" ] || mvn -B -q dependency:copy "-Dartifact=org.apache.avro:avro:$version:jar:tests" \
    "-DoutputDirectory=$installed"
exec "$installed/bin/python" "$repo/tests/formats/avro_samples.py" "$jar"
