#!/bin/bash
# Records move to a directory store, and are read from there.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"
. "$stores/tiering.bash"

tiering_start
tiering_story 4 "file://$work/store/cluster"
