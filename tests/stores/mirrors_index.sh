#!/bin/bash
# Deliveries to OpenSearch stop if their index has lost documents, but not at its normal upkeep.
exec "$(dirname "${BASH_SOURCE[0]}")/mirrors.sh" lost_documents index_upkeep idle_index
