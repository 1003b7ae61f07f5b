#!/bin/bash
# Tests S3 objects against moto, which verifies signatures.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "S3 runs" s3_start
stories s3
