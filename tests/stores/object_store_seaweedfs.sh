#!/bin/bash
# The node's S3 backend against SeaweedFS.
seaweedfs=$("$(dirname "${BASH_SOURCE[0]}")/seaweedfs") || {
    status=$?
    echo "$seaweedfs"
    exit "$status"
}
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

if [ -z "${own_network:-}" ]; then
    echo "skipped: SeaweedFS needs a network namespace"
    exit 77
fi
must "SeaweedFS runs" seaweedfs_start "$seaweedfs"
STORE_URL=s3://bucket/prefix stories object_store_conformance
