#!/bin/bash
# The checker of `jepsen/run --workload W11` finds each anomaly, and accepts unknown outcomes.
here=$(dirname "${BASH_SOURCE[0]}")
PYTHONPATH=$here/../../jepsen:$here/../lib exec python3 -B "$here/jepsen_transaction_checker.py"
