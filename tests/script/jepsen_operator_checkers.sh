#!/bin/bash
# The checkers of `jepsen/run --operator` find what they are meant to find.
here=$(dirname "${BASH_SOURCE[0]}")
PYTHONPATH=$here/../../jepsen exec python3 -B "$here/jepsen_operator_checkers.py"
