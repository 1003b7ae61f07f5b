#!/bin/bash
# Tests `sluice transform` on a real node: the examples in deploy/manual/streams/transform.md, and commands
# that respond with too little, too much, late or not at all.
# Usage: transform.sh [BUILD_DIRECTORY]
root=$(cd "$(dirname "$0")/../.." && pwd)
[ $# = 0 ] || export SLUICE_BUILD=$1
. "$root/tests/script/node.bash"
node_start
export PATH=$build:$PATH

written() { sluice get "$1" | sort >"$work/written"; }
# transform TARGET N COMMAND...: runs until TARGET has N records, then stops the command
transform() {
    local target=$1 n=$2 pid
    shift 2
    "$@" >"$work/out" 2>"$work/err" &
    pid=$!
    for _ in $(seq 300); do
        written "$target"
        [ "$(wc -l <"$work/written")" -ge "$n" ] && break
        sleep 0.1
    done
    kill $pid
    wait $pid
    same "$*: exit status" 0 $?
    written "$target"
}
# example NAME: prints the manual's example with this name
example() { sed -n "s/^sluice transform $1 /&/p" "$root/deploy/manual/streams/transform.md"; }

for s in orders:3 orders-copy:2 loud-orders:1 large-orders:1 many:1 late:1; do sluice stream create ${s%:*} --shards ${s#*:} >/dev/null; done
for i in $(seq 200); do echo "{\"customer\":\"c$((i % 7))\",\"amount\":$i}"; done >"$work/orders"
sluice put orders "$work/orders" 2>/dev/null

transform orders-copy 200 bash -c "exec $(example backup)"
same "a copy has each record once" "$(sort "$work/orders")" "$(cat "$work/written")"
same "and its key" "$(sluice get orders --format json | jq -r .key | sort)" "$(sluice get orders-copy --format json | jq -r .key | sort)"
transform loud-orders 200 bash -c "exec $(example loud)"
same "each line is answered by a line" "$(tr a-z A-Z <"$work/orders" | sort)" "$(cat "$work/written")"
transform large-orders 101 bash -c "exec $(example large)"
same "the answer may be nothing" 101 "$(wc -l <"$work/written")"
same "the key is the answer's" 0 "$(sluice get large-orders --format json | jq -c 'select(.key != (.data | fromjson.customer))' | wc -l)"
transform many 400 sluice transform many orders many --format json -- jq -c --unbuffered '[{data}, {data: "two", key: "k"}]'
same "an array has many" 200 "$(grep -cx two "$work/written")"
transform late 200 sluice transform late orders late -- sed 's/.*/late/'
same "a command that buffers its output works as well" 200 "$(grep -cx late "$work/written")"
grep -q "'sed' buffers its output" "$work/err" && ok || fail "it is not told to write each line at once: $(cat "$work/err")"

status "too many answers" 1 timeout 30 sluice transform a1 orders late -- sed -u p
told "it is told" "write exactly one line per input line"
status "another answer each time" 1 timeout 30 sluice transform a0 orders late -- awk '{ print NR; fflush() }'
told "it is told" "must be deterministic"
status "no JSON" 1 timeout 30 sluice transform a2 orders late --format json -- sed -u 's/.*/x/'
told "it is told" "the output is not valid JSON"
status "no data" 1 timeout 30 sluice transform a3 orders late --format json -- sed -u 's/.*/{"key":"k"}/'
told "it is told" 'must be an object with "data"'
status "no such program" 1 timeout 30 sluice transform a4 orders late -- /nowhere/filter
told "it is told" "cannot start '/nowhere/filter'"
status "too few answers" 0 timeout --preserve-status 2 sluice transform a5 orders late -- head -n 5
told "it is told" "'head' exited with status 0 after 5 of"
told "and what to do" "an empty line to drop a record"
status "no answer" 0 timeout --preserve-status 4 sluice transform a6 orders late --timeout 1 -- sleep 60
told "it is told" "'sleep' was terminated because it wrote nothing for 1 s"
same "none of them has written anything" 200 "$(sluice get late | wc -l)"

status "no target" 1 sluice transform a7 orders nowhere
told "it is named" "stream 'nowhere': there is no such stream"
status "the source as target" 1 sluice transform a7 orders orders
told "that is refused" "the target cannot also be a source stream"
status "an option for commands" 2 sluice transform a7 orders late --format json
checked "transformations"
