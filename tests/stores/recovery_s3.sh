#!/bin/bash
# The story of recovery.sh with SeaweedFS. The first cluster runs in real time, and is destroyed
# shortly before its next round.
seaweedfs=$("$(dirname "${BASH_SOURCE[0]}")/seaweedfs") || { echo "$seaweedfs" && exit 77; }
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"
. "$stores/recovery.bash"

must "SeaweedFS runs" seaweedfs_start "$seaweedfs"
url=s3://bucket/production connection=' --connection bucket' time_scale=1
start_pipeline
sleep 50
time_scale=30
restore_after_total_loss
restore_after_salvage
restore_drill_and_stream
