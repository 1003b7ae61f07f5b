# tiering.bash: a stream that outgrows three real nodes is read back whole. Sourced after
# stores.bash. An hour lasts one second.
# shellcheck shell=bash

dir=$work/cluster

# Moves each node's data directory to a file system of that many MiB.
shrink_disks() {
    local n data
    "$cluster" down --dir "$dir" >/dev/null || return 1
    for n in 1 2 3; do
        data=$dir/node-$n/data
        mv "$data" "$data.old" && mkdir "$data" || return 1
        mount -t tmpfs -o "size=${1}m,mode=700" small "$data" || return 1
        cp -a "$data.old/." "$data" || return 1
    done
    cluster_up "$dir"
}

release_disks() {
    "$cluster" down --dir "$dir" >/dev/null && umount "$dir"/node-?/data
}

tiering_start() {
    mkdir -p "$work/store"
    must "three nodes start" cluster_up "$dir" --nodes 3 --workers 0 --set limits=off \
        --set time-scale=3600 --set "store-directory=$work/store" --set store-extent=1MiB \
        --set store-cache=16MiB --set segment-first=1MiB --set segment-max=1MiB --set pool-max=0 \
        --set disk-reserve=20MiB
}

put_part() { # NUMBER MIB
    /usr/bin/python3 "$stores/tiering.py" lines "$@" |
        "$sluice" put year - --key-regex '^([^ ]*)' --timeout 10m
}

is_active() { "$sluice" -o json stream describe year | jq -e '.status == "ACTIVE"' >/dev/null; }

has_room() {
    "$sluice" -o json store describe |
        jq -e '.local_bytes < 16777216 and all(.nodes[]; .short_of_space | not)' >/dev/null
}

is_released() {
    "$sluice" -o json store describe | jq -e '.local_bytes == 0 and .stored_bytes > 0' >/dev/null
}

read_natively() { "$sluice" get year | /usr/bin/python3 "$stores/tiering.py" check 3 "$1"; }

read_with_boto3() {
    AWS_EC2_METADATA_DISABLED=true /usr/bin/python3 "$stores/tiering.py" kinesis year |
        /usr/bin/python3 "$stores/tiering.py" check 3 "$1"
}

# tiering_story MIB STORE-ARGUMENT...: writes that much three times, around a split and a merge.
tiering_story() {
    local mib=$1
    shift
    must "the store is set" exits 0 "$sluice" store set "$@" --local-hours 1
    must "a stream is created" exits 0 "$sluice" stream create year --shards 1 --retention 365d
    must "$mib MiB are written" put_part 0 "$mib"
    must "the disks have room for new shards" until_ok 30 has_room
    must "the shard splits" exits 0 "$sluice" shard split year 0
    must "the split ends" until_ok 20 is_active
    must "node 2 is killed" exits 0 "$cluster" kill 2 --dir "$dir"
    must "$mib MiB more are written" put_part 1 "$mib"
    must "node 2 starts" exits 0 "$cluster" start 2 --dir "$dir"
    must "all disks have room again" until_ok 30 has_room
    must "the shards merge" exits 0 "$sluice" shard merge year 1 2
    must "$mib MiB more are written" put_part 2 "$mib"
    must "all records leave the disks" until_ok 30 is_released
    must "node 1 stops" exits 0 "$cluster" stop 1 --dir "$dir"
    check "sluice get reads every record once, each key in order" read_natively "$mib"
    check "so does boto3" read_with_boto3 "$mib"
}
