#!/bin/bash
# The setting ipsec-mb selects the node's AES-GCM, and each implementation reads the other's data.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"

implementation() { sed -n 's/.*AES-GCM uses //p' "$work/log"; }
is_disabled() { [[ $(implementation) == "OpenSSL "*", because ipsec-mb is disabled"* ]]; }
restart() { # FLAG...
    kill "$node" && wait "$node"
    node_start "$@"
}

node_start
default=$(implementation)
! is_disabled || fail "ipsec-mb is disabled by default"
status "a stream is created" 0 "$sluice" stream create orders --shards 1
status "and written" 0 "$sluice" put orders <<<first

restart --ipsec-mb off
is_disabled || fail "the flag has no effect: $(implementation)"
status "OpenSSL writes" 0 "$sluice" put orders <<<second
same "and reads" "first second" "$("$sluice" get orders | xargs)"

SLUICE_IPSEC_MB=off restart
is_disabled || fail "the variable has no effect: $(implementation)"

SLUICE_IPSEC_MB=off restart --ipsec-mb on
same "the flag overrides the variable" "$default" "$(implementation)"
same "all records are read" "first second" "$("$sluice" get orders | xargs)"
checked ipsec-mb
