#!/bin/bash
# tests/limit ends a command that hangs, and does not count the time that it waits for a CPU.
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"
limit=$repo/tests/limit

check "the command's exit status is returned" exits 77 "$limit" 600 sh -c 'exit 77'
check "a command that sleeps is ended" exits 124 "$limit" 1 sh -c 'sleep 600; true'
check "and its last process is named" says '^FAIL: timed out after 1 s in: .*;sleep 600'
check "a command that computes is ended" exits 124 "$limit" 1 sh -c 'while :; do :; done'

# The command competes at idle priority for one CPU, for three times its limit.
cpu=$(awk '/^Cpus_allowed_list/ { print $2 + 0 }' /proc/self/status)
spin=(bash -c 'while [ "$SECONDS" -lt 7 ]; do :; done')
taskset -c "$cpu" sh -c 'while :; do :; done' &
started_pids+=("$!")
disown
check "a starved command finishes" exits 0 "$limit" 2 taskset -c "$cpu" chrt --idle 0 "${spin[@]}"
