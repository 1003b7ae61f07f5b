#!/bin/bash
# Tests `sluice consume` on a real node: printing records, passing them to a program or to a record
# processor for AWS's MultiLangDaemon, and durable checkpoints.
# Usage: consume.sh [BUILD_DIRECTORY]
root=$(cd "$(dirname "$0")/../.." && pwd)
[ $# = 0 ] || export SLUICE_BUILD=$1
. "$root/tests/script/node.bash"
node_start

# lines FILE N: waits until FILE has N lines
lines() {
    for _ in $(seq 300); do
        [ "$(cat "$1" 2>/dev/null | wc -l)" -ge "$2" ] && return 0
        sleep 0.1
    done
    return 1
}
# consume FILE N OPTION...: consumes until FILE has N lines, then stops the command
consume() {
    local file=$1 n=$2 pid
    shift 2
    : >"$work/out" # the background process may empty it only after the first count
    "$sluice" consume "$@" >"$work/out" 2>"$work/err" &
    pid=$!
    lines "$file" "$n" || fail "consume $*: $(wc -l <"$file") lines instead of $n: $(cat "$work/err")"
    kill $pid
    wait $pid
    same "consume $*: exit status" 0 $?
}

status "no such stream" 1 "$sluice" consume billing orders
told "it is named" "stream 'orders': there is no such stream"
status "no name" 2 "$sluice" consume "" orders
told "it is asked for" "APPLICATION must not be empty"
status "no stream's name" 2 "$sluice" consume billing ""
told "it is asked for" "STREAM must not be empty"
status "a format for a protocol that has its own" 2 "$sluice" consume billing orders --protocol multilang --format json -- cat
status "a stream twice" 1 "$sluice" consume billing orders,orders
told "that is said" "list of 1 to 100 distinct streams"
status "a name that is too long" 1 "$sluice" consume "$(printf 'x%.0s' {1..200})" orders
told "its bounds are said" "an application name must have 1 to 127 characters"
status "no address" 1 "$sluice" --endpoint "a b" consume billing orders
told "its form is said" "the endpoints are not of the form host:port"
"$sluice" stream create orders --shards 3 >/dev/null 2>&1
seq 1 900 | "$sluice" put orders 2>/dev/null
status "no such program" 1 timeout 30 "$sluice" consume other orders -- /nowhere/import
told "it is told" "cannot start '/nowhere/import'"
status "a program without --" 2 "$sluice" consume other orders ./import.sh
told "what is missing is said" "put -- before the command"
status "no application was made by that" 1 "$sluice" app describe other
timeout 60 "$sluice" consume other orders | true
same "nobody reads any more" 1 "${PIPESTATUS[0]}"
# This reader takes every record, so no later write can fail.
timeout 60 "$sluice" consume quiet orders | head -n 900 >/dev/null
same "the reader leaves a quiet stream" 1 "${PIPESTATUS[0]}"
consume "$work/out" 900 billing orders
same "each record once" "$(seq 1 900)" "$(sort -n "$work/out")"
seq 901 1000 | "$sluice" put orders 2>/dev/null
consume "$work/out" 100 billing orders --push
same "only what came since" "$(seq 901 1000)" "$(sort -n "$work/out")"
consume "$work/out" 1000 audit orders --format json --batch 10
same "another application has its own checkpoints" "$(seq 1 1000)" "$(jq -r .data "$work/out" | sort -n)"

# A program that fails the first time gets the same records again.
cat >"$work/import" <<END
#!/bin/bash
cat >"$work/part.\$SLUICE_SHARD"
echo "\$SLUICE_APPLICATION \$SLUICE_STREAM" >>"$work/environment"
[ -e "$work/tried.\$SLUICE_SHARD" ] || { touch "$work/tried.\$SLUICE_SHARD"; exit 3; }
cat "$work/part.\$SLUICE_SHARD" >>"$work/imported"
END
chmod +x "$work/import"
consume "$work/imported" 1000 import orders --gather 10 -- "$work/import"
same "each record is imported once" "$(seq 1 1000)" "$(sort -n "$work/imported")"
same "the program knows what it works on" "import orders" "$(sort -u "$work/environment")"
grep -q "/import' exited with status 3" "$work/err" && grep -q 'process_records failed; retrying in' "$work/err" && ok || fail "the failure is not told: $(cat "$work/err")"

# A shard's first batch is small, because the program may be slow.
consume "$work/sizes" 3 sizes orders -- sh -c "echo \$SLUICE_SHARD \$(wc -l) >>'$work/sizes'"
same "the first batches" 10 "$(awk '!seen[$1]++ { print $2 }' "$work/sizes" | sort -u)"

# A hanging program blocks the command's shutdown, and the command reports that.
"$sluice" consume hanging orders -- sh -c "echo \$\$ >>'$work/hanging'; exec sleep 600" >/dev/null 2>"$work/hung" &
pid=$!
lines "$work/hanging" 3 || fail "no program was started"
kill $pid
lines "$work/hung" 1 || fail "nothing is said while the end waits"
same "what the end waits for" "sluice: consume: shutdown is waiting for the processing of 3 shards; send another signal to exit immediately" "$(cat "$work/hung")"
kill $pid
wait $pid
same "the second signal" 143 $?
xargs kill <"$work/hanging"

# Tests the MultiLangDaemon protocol with a processor that behaves like PyPI's amazon_kclpy. It
# crashes once, with work that it has not checkpointed.
cat >"$work/processor.py" <<'END'
import base64, json, os, pathlib, sys

work = pathlib.Path(sys.argv[1])
log = open(work / "processed", "a", buffering=1)
died = work / f"died.{os.environ['SLUICE_SHARD']}"

def read():
    return json.loads(sys.stdin.readline())

def write(**message):
    sys.stdout.write("\n" + json.dumps(message) + "\n")
    sys.stdout.flush()

def checkpoint(sequence=None, sub=None):
    write(action="checkpoint", sequenceNumber=sequence, subSequenceNumber=sub)
    answer = read()
    assert answer["action"] == "checkpoint" and answer["sequenceNumber"] == sequence, answer
    return answer.get("error")

for line in sys.stdin:
    message = json.loads(line)
    action = message["action"]
    if action == "initialize":
        assert message["shardId"].startswith("shardId-00000000000") and "subSequenceNumber" in message, message
        print("some talk of the program")
    elif action == "processRecords":
        records = message["records"]
        assert message["millisBehindLatest"] >= 0
        if not died.exists():
            middle = records[len(records) // 2]
            assert checkpoint(middle["sequenceNumber"], middle["subSequenceNumber"]) is None
            for r in records[: len(records) // 2 + 1]:
                log.write(base64.b64decode(r["data"]).decode() + "\n")
            died.touch()
            os._exit(1)
        for r in records:
            assert r["action"] == "record" and r["partitionKey"] and r["approximateArrivalTimestamp"] > 0, r
            log.write(base64.b64decode(r["data"]).decode() + "\n")
        assert checkpoint(records[0]["sequenceNumber"], 0) is None
        assert checkpoint(records[-1]["sequenceNumber"], None) is None
        assert checkpoint("1") == "IllegalArgumentException"
    elif action in ("shutdownRequested", "shardEnded"):
        assert checkpoint() is None
    elif action == "leaseLost":
        assert checkpoint() == "ShutdownException"
    with open(work / "actions", "a") as f:
        f.write(action + "\n")
    write(action="status", responseFor=action)
END
"$sluice" shard split orders 0 >/dev/null 2>&1
seq 1001 2000 | "$sluice" put orders 2>/dev/null
consume "$work/processed" 2000 kcl orders --protocol multilang -- python3 "$work/processor.py" "$work"
same "each record is processed once, parents and children" "$(seq 1 2000)" "$(sort -n "$work/processed")"
same "the processors' actions" "initialize leaseLost processRecords shardEnded shutdownRequested" "$(sort -u "$work/actions" | tr '\n' ' ' | sed 's/ $//')"
same "a shard's last action" "4 4 1" "$(for a in leaseLost shutdownRequested shardEnded; do grep -c $a "$work/actions"; done | tr '\n' ' ' | sed 's/ $//')"

# The command gives up on a processor that keeps requesting an invalid checkpoint.
cat >"$work/stubborn.py" <<'END'
import json, sys

for line in sys.stdin:
    message = json.loads(line)
    wish = {"action": "checkpoint", "sequenceNumber": "1", "subSequenceNumber": None}
    done = {"action": "status", "responseFor": message["action"]}
    print(json.dumps(wish if message["action"] in ("processRecords", "checkpoint") else done), flush=True)
END
"$sluice" consume stubborn orders --protocol multilang -- python3 "$work/stubborn.py" 2>"$work/refused" &
pid=$!
lines "$work/refused" 1 || fail "nothing is said of a program that does not go on"
kill $pid
wait $pid
grep -q "is not making progress: 100 consecutive checkpoints were rejected" "$work/refused" && ok || fail "$(cat "$work/refused")"

checked "sluice consume"
