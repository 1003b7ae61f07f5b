#!/bin/bash
# `sluice cluster restore` fails closed and can be repeated. cli_restore.py has the cases.
# Usage: cli_restore.sh [BUILD_THAT_MAKES_THE_BACKUP]
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/lib/checks.bash"
build=${SLUICE_BUILD:-$root/build}
exec python3 "$root/tests/script/cli_restore.py" "$build" "${1:-$build}"
