#!/bin/bash
# Tests full file systems. Three nodes share a small ext4, which fills up with their records, then
# with other files, and then runs out of inodes. Finally a leader runs out of file descriptors.
# Usage: full_disk.sh (executables from $SLUICE_BUILD, default build/)
set -u
if [ "${1:-}" != inside ]; then
    unshare -n -m true 2>/dev/null || { echo "no namespaces here"; exit 77; }
    exec unshare -n -m "$0" inside
fi
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/checks.bash"
build=${SLUICE_BUILD:-$root/build}
unset "${!SLUICE_@}"
sluice=$build/sluice
work=$(mktemp -d)
disk=$work/disk
declare -A node=()
finish() { { kill -9 "${node[@]}"; wait; umount -l "$disk"; } 2>/dev/null; rm -rf "$work"; }
trap finish EXIT

ip link set lo up
truncate -s 400M "$work/image"
mkdir "$disk"
mkfs.ext4 -q -m 0 -N 600 "$work/image" 2>/dev/null && mount -o loop "$work/image" "$disk" 2>/dev/null || { echo "no loop mounts here"; exit 77; }

reserve=$((64 << 20))
start() { # N: starts node N in a directory on the small disk
    "$build/sluiced" --node-id "$1" --data "$disk/$1" --listen 127.0.0.1:4${1}70 --admin 127.0.0.1:4${1}71 --kinesis 127.0.0.1:4${1}72 --lanes 1 --disk-reserve $reserve \
        --cluster 1=127.0.0.1:4170,2=127.0.0.1:4270,3=127.0.0.1:4370 >>"$work/log-$1" 2>&1 &
    node[$1]=$!
}
health() { curl -s -m 5 "http://127.0.0.1:4${1}71/health/ready"; }
eventually() { # LABEL COMMAND...
    until_ok 20 "${@:2}" >/dev/null 2>&1 && ok || fail "$1: $(tail -qn 2 "$work"/log-*)"
}
is_ready() { health "$1" | grep -q ^ready; }
lives() { for n in 1 2 3; do kill -0 "${node[$n]}" 2>/dev/null || { fail "$1: node $n has ended: $(tail -n 2 "$work/log-$n")"; return; }; done; ok; }
again() { # kills and restarts all nodes
    kill -9 "${node[@]}"
    wait "${node[@]}" 2>/dev/null
    for n in 1 2 3; do start $n; done
    for n in 1 2 3; do eventually "$1: node $n is ready" is_ready $n; done
    lives "$1"
}
left() { df --output=avail -B1 "$disk" | tail -n 1; }

for n in 1 2 3; do start $n; done
for n in 1 2 3; do eventually "node $n is ready" is_ready $n; done
export SLUICE_ENDPOINTS=127.0.0.1:4170,127.0.0.1:4270,127.0.0.1:4370
status "a stream" 0 "$sluice" stream create orders --shards 2 --limits off
status "another one" 0 "$sluice" stream create wanted --shards 1 --limits off
echo kept | status "a record" 0 "$sluice" put wanted

# The disk fills with records. The reserve stays free, although three nodes share the disk.
head -c 150000000 /dev/urandom | base64 -w 1000 | status "more than the disk takes" 1 "$sluice" put orders --timeout 3
lives "the disk is full of records"
[ "$(left)" -gt $((reserve / 4)) ] && ok || fail "the reserve: $(left) bytes are left"
status "readiness names the disk" 0 grep -q "ready, but records are refused.*$disk" <(for n in 1 2 3; do health $n; done)
status "so does the status" 0 grep -q "disk is full" <("$sluice" cluster status 2>&1)
status "and the log" 0 grep -q "records are refused.*$disk" "$work/log-1" "$work/log-2" "$work/log-3"
status "it is read" 0 "$sluice" get orders --limit 1000

# Another program's file fills the disk to the last byte.
dd if=/dev/zero of="$disk/other" bs=64K >/dev/null 2>&1
dd if=/dev/zero of="$disk/more" bs=4K >/dev/null 2>&1
again "no byte is free"
status "it is read, too" 0 "$sluice" get wanted --limit 1
told "the record" kept
status "a stream is deleted" 0 "$sluice" stream delete orders
rm "$disk/other" "$disk/more"
eventually "records are taken again" sh -c "echo again | $sluice put wanted --timeout 2"

# No inode is left.
i=0
mkdir "$disk/files"
while : >"$disk/files/$i"; do i=$((i + 1)); done 2>/dev/null
again "no inode is free"
status "it is read without inodes" 0 "$sluice" get wanted --limit 1
rm -r "$disk/files"
eventually "records are taken when there are inodes" sh -c "echo again | $sluice put wanted --timeout 2"

# The leader has no file descriptor left, not even for a connection.
leader() { "$sluice" --endpoint "$1" -o json shard list wanted 2>/dev/null | grep -o '"leader": *[0-9]*' | grep -o '[0-9]*$'; }
led=$(leader "$SLUICE_ENDPOINTS")
[ -n "$led" ] || { fail "no leader is told"; checked full_disk; }
prlimit --pid "${node[$led]}" --nofile="$(ls "/proc/${node[$led]}/fd" | wc -l)":
other=$((led % 3 + 1))
moved() { local now; now=$(leader "127.0.0.1:4${other}70"); [ -n "$now" ] && [ "$now" != "$led" ]; }
eventually "another node leads what node $led can no longer serve" moved
lives "no descriptor is free"

# A single node is stopped right after its first record, and finds the disk full at its next start.
kill -9 "${node[@]}"
wait "${node[@]}" 2>/dev/null
start_single() {
    "$build/sluiced" --data "$disk/single" --listen 127.0.0.1:4470 --admin 127.0.0.1:4471 \
        --kinesis 127.0.0.1:4472 --lanes 2 >>"$work/log-4" 2>&1 &
    node=([4]=$!)
}
export SLUICE_ENDPOINTS=127.0.0.1:4470
rm -r "$disk/1" "$disk/2" "$disk/3"
start_single
status "a stream on a single node" 0 "$sluice" stream create young --shards 2
status "its record" 0 "$sluice" put young - < <(echo early)
kill -9 "${node[4]}"
wait "${node[4]}" 2>/dev/null
dd if=/dev/zero of="$disk/other" bs=64K >/dev/null 2>&1
dd if=/dev/zero of="$disk/more" bs=1K >/dev/null 2>&1
start_single
eventually "the single node is ready with no byte free" is_ready 4
status "it serves reads" 0 "$sluice" get young
same "its record is read" early "$(cat "$work/out")"
checked full_disk
