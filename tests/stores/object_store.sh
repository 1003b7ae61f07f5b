#!/bin/bash
# The node's object store backends: a directory, and a mock of S3 that also hangs, fails and lies.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "the mocks run" mocks_start
export STORE_KEY=key STORE_SECRET=secret-key STORE_DIRECTORY=$work/store
mkdir "$STORE_DIRECTORY"
cd "$STORE_DIRECTORY" || exit
STORE_URL=file://$STORE_DIRECTORY/conformance stories object_store_conformance
stories object_store_faults
stories object_store_vendors
check "a store without a key uses the node's role" \
    grep -q '^PUT 127.0.0.1 /role/a ASIA-machine-1$' "$work/s3.requests"
