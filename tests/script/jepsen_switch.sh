#!/bin/bash
# Every cut and every rule of the fault harness's switch does what it says, measured with sockets between network namespaces. Needs root.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$root/tests/lib/checks.bash"
export SLUICE_BUILD=${SLUICE_BUILD:-$root/build}
skip() { echo "$1"; exit 77; }
[ "$(id -u)" = 0 ] || skip 'needs root, for network namespaces'
command -v nft >/dev/null || skip 'needs nft (package nftables)'
[ -c /dev/net/tun ] || skip 'there is no /dev/net/tun'
unshare --net --mount true 2>/dev/null || skip 'no network namespaces here'
mkdir -p /run/netns
# All names live in namespaces of this test: nothing can be left over.
exec unshare --net --mount --fork --kill-child bash -c 'mount -t tmpfs tmpfs /run/netns && exec python3 "$0"' "$root/tests/script/jepsen_switch.py"
