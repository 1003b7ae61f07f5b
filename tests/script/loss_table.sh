#!/bin/bash
# Checks that each destructive operation is in the table that integration/recovery/losses.sh runs.
root=$(cd "$(dirname "$0")/../.." && pwd)
PYTHONPATH=$root/tests/lib:$root/tests/permissions \
    exec python3 -B "$root/tests/integration/recovery/losses_coverage.py"
