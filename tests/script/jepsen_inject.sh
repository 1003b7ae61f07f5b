#!/bin/bash
# The faults that jepsen/run injects do what they say: on one node, by the preloaded library.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$root/tests/script/node.bash"
shown_on_failure=("$work/log")

# control STATEMENT: Python, with the control file as `c`.
control() { PYTHONPATH=$root/jepsen python3 -c "import errno, sys; from harness.inject import *; c = Control('$work/inject'${2:+, '$2'}); $1"; }
start() { LD_PRELOAD=$build/libsluice-inject.so SLUICE_INJECT=$work/inject node_start "$@"; } # the shell's own children hand it on
# ended STATUS WHAT: the node ends with that status within 10 s.
ended() {
    for _ in $(seq 100); do kill -0 "$node" 2>/dev/null || break; sleep 0.1; done
    kill -9 "$node" 2>/dev/null
    wait "$node" 2>/dev/null
    local status=$?
    node=
    [ $status -eq "$1" ] || fail "$2: exit status $status, not $1"
}
put() { echo "$1" | timeout 10 "$sluice" put s >/dev/null 2>&1; }
# kills WORD WHAT: the node ends with status 10 when this is put.
kills() {
    put "$1" &
    local asker=$!
    ended 10 "$2"
    pkill -P "$asker" # it would try again for as long as it may
    wait "$asker" 2>/dev/null
}
ms() { echo $(($(date +%s%N) / 1000000)); }

control 'pass' "$work/data"
start --limits off
"$sluice" stream create s --shards 1 >/dev/null 2>&1 || fail "no stream"
put one || fail "with all zero nothing is changed, but a put fails"
control 'sys.exit(c.sync.calls == 0 or c.write.calls == 0 or c.sync.struck != 0)' || fail "the library does not see the calls"

control 'c.slow("sync", 0.5)'
from=$(ms); put two || fail "a put on a slow disk fails"; took=$(($(ms) - from))
[ $took -ge 500 ] || fail "a sync that takes 500 ms longer: the put took $took ms"

control 'c.slow("sync", 2)'
put three & # its sync still sleeps when the next fault is set
sleep 0.5
control 'c.clear_disk(); c.fail("sync", errno.EIO, 1, files=["identity"])'
wait $! || fail "a fault of the identity file strikes the journal"
control 'c.clear_disk(); c.fail("sync", errno.EIO, 1, files=["journal-files"])' # the pool's syncs, also of the directory, may fail harmlessly
kills four "a sync that fails"
control 'sys.exit(c.sync.struck != 1)' || fail "one sync was to fail"

start --limits off
control 'c.fail("write", errno.EIO, 1, files=["journal"])'
kills five "a write that fails"
start --limits off
control 'c.lie()'
put six || fail "a sync that lies is no error"
control 'sys.exit(c.sync.struck == 0)' || fail "no sync has lied"
control 'c.clear_disk()'
got=$(timeout 10 "$sluice" get s 2>/dev/null | tr '\n' ' ')
for word in one two three six; do
    [[ " $got" == *" $word "* ]] || fail "'$word' was acknowledged and is not read: $got"
done
exit $failed
