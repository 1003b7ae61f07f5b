#!/bin/bash
# Every destination gets the same change events in Avro; see accounting_changes.py.
ACCOUNTING_DRIVER=accounting_changes.py exec "$(dirname "${BASH_SOURCE[0]}")/accounting.sh"
