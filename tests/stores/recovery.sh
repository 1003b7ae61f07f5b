#!/bin/bash
# A cluster with a running pipeline is destroyed, and restored from a directory. Then two of its
# three nodes are, and the last one is salvaged.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"
. "$stores/recovery.bash"

start_pipeline
restore_after_total_loss
restore_after_salvage
restore_drill_and_stream
