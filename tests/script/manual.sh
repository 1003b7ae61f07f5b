#!/bin/bash
# Checks that the generated tables in deploy/manual match the programs' current output.
# Usage: manual.sh [BUILD_DIRECTORY]
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
build=${1:-${SLUICE_BUILD:-$root/build}}
"$root/deploy/manual/generate" --check --build "$build" || exit 1
pages=$(grep -l '^<!-- sluice' "$root"/deploy/manual/reference/*.md | wc -l)
[ "$pages" -ge 4 ] || { echo "FAILED: only $pages pages of the manual have tables of the programs"; exit 1; }
echo "manual: $pages pages are up to date"
