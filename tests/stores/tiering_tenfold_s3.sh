#!/bin/bash
# A stream of ten times a node's disk, in SeaweedFS.
exec "$(dirname "${BASH_SOURCE[0]}")/tiering_tenfold.sh" s3
