#!/bin/bash
# The programs are built as the OpenSSF's guide for compilers asks, and a running node has given up what it does not need: no memory that can be written and run, no new rights, a filter of system calls.
# The unit of systemd leaves the service at most 1.5 of 10 points of exposure.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"
lacks() { ! grep -qE -- "$1" "$2"; }

jumps=-fcf-protection
[ "$(uname -m)" != aarch64 ] || jumps=-mbranch-protection=standard
flags=(-fstack-protector-strong -fstack-clash-protection "$jumps" -ftrivial-auto-var-init=zero -fno-strict-overflow -D_FORTIFY_SOURCE=3)
for flag in "${flags[@]}"; do
    check "every file is compiled with $flag" test "$(grep -c '"command":' "$build/compile_commands.json")" -eq "$(grep '"command":' "$build/compile_commands.json" | grep -c -- "$flag")"
done

for program in sluiced sluice sluice-agent sluice-worker sluice-function; do
    readelf -W --program-headers --dynamic --dyn-syms "$build/$program" >"$work/elf"
    check "$program: loaded at a random address (PIE)" grep -q 'Flags:.* PIE' "$work/elf"
    check "$program: addresses of functions are bound at the start (NOW)" grep -q 'BIND_NOW' "$work/elf"
    check "$program: and read-only from then on (RELRO)" grep -q '^ *GNU_RELRO' "$work/elf"
    check "$program: the stack cannot be run" grep -qE '^ *GNU_STACK.* RW ' "$work/elf"
    check "$program: nothing is loaded to be written and run" lacks '^ *LOAD.* RWE ' "$work/elf"
    check "$program: constants lie apart from code" grep -qE '^ *LOAD .* R   0x' "$work/elf"
    check "$program: stacks have guards" grep -q '__stack_chk_fail' "$work/elf"
    check "$program: libc's functions know the sizes of buffers" grep -q '__snprintf_chk' "$work/elf"
    check "$program: no library is looked for in folders of the build" lacks 'RPATH|RUNPATH' "$work/elf"
done

node_start --core-dumps true # without it, only root may look at the process
cat "/proc/$node/maps" >"$work/maps"
check "the running node has code" grep -q ' r-xp .*/sluiced$' "$work/maps"
check "it has no memory that can be written and run" lacks '^[^ ]* .wx' "$work/maps"
for line in 'NoNewPrivs:	1' 'Seccomp:	2'; do
    # Every thread: a filter covers only those that are started after it.
    check "all threads have $line" test "$(cat /proc/"$node"/task/*/status | grep -c "^$line$")" -eq "$(ls "/proc/$node/task" | wc -l)"
done
powers=$(sed -n 's/^CapEff:[[:space:]]*//p' "/proc/$node/status")
check "of root's powers it has at most three" [ $((16#$powers & ~16#4402)) -eq 0 ]
check "the sandbox is whole" lacks 'the sandbox is incomplete' "$work/log"

check "the unit's exposure is at most 1.5" systemd-analyze security --no-pager --offline=true --threshold=15 "$root/deploy/sluice.service" >"$work/unit"
# A disk that is away for a while must not leave the node down for good: systemd counts no starts.
check "the unit starts the node again however often it failed" grep -qx 'StartLimitIntervalSec=0' "$root/deploy/sluice.service"
sed "s|/usr/bin/sluiced|$build/sluiced|" "$root/deploy/sluice.service" >"$work/sluice.service"
check "systemd finds nothing wrong with the unit" lacks 'sluice.service:' <(systemd-analyze verify --man=no "$work/sluice.service" 2>&1)
for unit in sluice-worker.service sluice-function.socket sluice-function@.service; do
    sed "s|/usr/bin/sluice|$build/sluice|" "$root/deploy/$unit" >"$work/$unit"
done
check "nor with those of the worker and its functions" lacks 'sluice-(worker|function)' <(cd "$work" && systemd-analyze verify --man=no ./sluice-worker.service ./sluice-function.socket ./sluice-function@x.service 2>&1)
[ "$failed" -eq 0 ] || tail -n 1 "$work/unit"
exit "$failed"
