#!/bin/bash
# Signs in to the console in Chromium, and with `sluice login`, through a real provider.
network=own
# shellcheck source=tests/integration/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"

CONSOLE_CHROMIUM=$(command -v chromium) || { say "skipped: there is no chromium"; exit 77; }
CONSOLE_MODULES=$("$repo/tests/compat/modules") || exit 1
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || exit 1
export CONSOLE_CHROMIUM CONSOLE_MODULES SLUICE_DUCKDB AWS_EC2_METADATA_DISABLED=true

# The nodes, the provider and the commands share a clock that the test advances.
export PYTHONPATH=$PYTHONPATH:$repo/jepsen SLUICE_INJECT=$work/clock
python3 -c 'import sys, harness.inject as i; i.Control(sys.argv[1], "/nowhere")' "$SLUICE_INJECT"
export LD_PRELOAD=$build/libsluice-inject.so
must "three nodes start" cluster_up "$work/cluster" --nodes 3 --workers 0 --set lanes=1

check "sign-in" /usr/bin/python3 "$repo/tests/console/sign_on.py" "$sluice" "$cluster" "$work"
