#!/bin/bash
# Tests tests/lib. The test uses unittest, so that a broken `check` cannot hide its own fault.
set -euo pipefail
lib=$(cd "$(dirname "${BASH_SOURCE[0]}")/../lib" && pwd)
PYTHONPATH=$lib exec python3 -B "$lib/lib_test.py"
