#!/bin/bash
# The node's S3 backend against the mock, whose listings have short pages and S3's exact order.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "the mocks run" mocks_start
STORE_KEY=key STORE_SECRET=secret-key STORE_URL=s3://bucket/prefix stories object_store_conformance
