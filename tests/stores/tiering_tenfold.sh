#!/bin/bash
# A stream of ten times a node's disk, in a directory store or, with the argument s3, in SeaweedFS.
if [ -z "${own_mounts:-}" ]; then
    unshare --mount --net true 2>/dev/null || { echo "skipped: needs namespaces" && exit 77; }
    own_mounts=yes exec unshare --mount "$0" "$@"
fi
if [ "${1:-}" = s3 ]; then
    seaweedfs=$("$(dirname "${BASH_SOURCE[0]}")/seaweedfs") || { echo "$seaweedfs" && exit 77; }
fi
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"
. "$stores/tiering.bash"

disk_mib=60
tiering_start
must "each node has a disk of $disk_mib MiB" shrink_disks $disk_mib
store=("file://$work/store/cluster")
if [ -n "${seaweedfs:-}" ]; then
    must "SeaweedFS runs" seaweedfs_start "$seaweedfs"
    must "a connection is created" exits 0 env SLUICE_SECRET="$STORE_SECRET" "$sluice" \
        connection create weed --kind s3 --address "$STORE_S3" --user "$STORE_KEY"
    store=(s3://bucket/cluster --connection weed)
fi
tiering_story $((10 * disk_mib / 3)) "${store[@]}"
must "the nodes stop" release_disks
