#!/bin/bash
# The audit log of one real node: who changed what is in it before the answer; whatever is done to it afterwards is found where it was done.
# Usage: cli_audit.sh (programs of $SLUICE_BUILD, default build/)
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"

node_start --limits off
log=$work/data/audit
status "a stream is created" 0 "$sluice" stream create orders
cp -r "$log" "$work/at-once" # what was answered is in the log
grep -q '"outcome":"done","action":"kinesis:CreateStream","resource":"arn:aws:kinesis:us-east-1:000000000000:stream/orders"' "$work"/at-once/*.log && ok || fail "the stream's line: $(cat "$work"/at-once/*.log)"
status "a second one of that name is not" 1 "$sluice" stream create orders
status "a key is created" 0 "$sluice" key create --alias mine
status "the stream is deleted" 0 "$sluice" stream delete orders
echo '{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "kinesis:*", "Resource": "*"}}' >"$work/policy"
status "a policy" 0 "$sluice" policy set streams "$work/policy"
status "it binds an endpoint" 0 "$sluice" policy attach streams --private-endpoint team
status "no other node is there" 1 "$sluice" node drain 7
for _ in $(seq 50); do grep -qs "drain node 7" "$log"/*.log && break; sleep 0.1; done # nobody waits for the line of what failed
status "reading changes nothing" 0 "$sluice" stream list
status "the running node's log is whole" 0 "$sluice" audit verify "$log"
told "how much" "lines from 20.* nothing was modified"
status "it is shown" 0 "$sluice" audit show "$log"
for line in "done *sluice:StartNode" "done *kinesis:CreateStream" "failed *kinesis:CreateStream.*EXISTS" "done *kms:CreateKey" "done *kinesis:DeleteStream" \
    "done *iam:AttachUserPolicy.* policy streams, endpoint team" "failed *sluice:ChangeNode.* drain node 7"; do told "the table" "$line"; done
[ "$(grep -c ListStreams "$work/out")" = 0 ] && ok || fail "a read is in the log"
status "from a time on" 0 "$sluice" audit show "$log" --since 2100-01-01
[ ! -s "$work/out" ] && ok || fail "lines of the next century: $(cat "$work/out")"
status "as JSON" 0 "$sluice" -o json audit show "$log"
python3 -c "import json, sys; [json.loads(l)['number'] for l in open(sys.argv[1])]" "$work/out" && ok || fail "the lines are no JSON"
[ "$(stat -c %a "$log/key")" = 600 ] && ok || fail "the key may be read by others"
kill $node && wait $node
node=
status "so is that of one that ended" 0 "$sluice" audit verify "$log" --key "$(cat "$log/key.pub")"
{ printf '\xef\xbb\xbf'; tr -d '\n' <"$log/key.pub"; printf '\r\n'; } >"$work/key"
status "so is one from a file that Windows saved" 0 "$sluice" audit verify "$log" --key "$work/key"
status "another node's key is told" 1 "$sluice" audit verify "$log" --key "$(printf %064d 1)"

# forged WHAT PLACE SED: of a copy, changed by sed, verify names the place.
forged() {
    rm -rf "$work/copy"
    cp -r "$log" "$work/copy"
    sed -i "$3" "$work"/copy/000000000001.log
    status "$1" 1 "$sluice" audit verify "$work/copy"
    told "$1" "^000000000001.log:$2: "
}
last=$(wc -l <"$log/000000000001.log")
forged "a line is deleted" 4 4d
forged "a line is edited" 5 '5s/"node":1/"node":2/'
forged "two lines change places" 3 '3{h;d};4G'
forged "a line is put in again" 6 '5{p}'
forged "the end is cut off" "$last" "\$d"
forged "a line is torn" "$last" "\$s/.\{20\}\$//"

# Lines from the first on are gone, and what is left begins as if the node had deleted them.
rm -rf "$work/copy"
cp -r "$log" "$work/copy"
python3 - "$work/copy" <<'EOF'
import os, re, sys
lines = open(sys.argv[1] + '/000000000001.log').read().splitlines(True)
key = re.search(r',"key":"\w+"', lines[0]).group()
lines[3] = '{"number":4,"outcome":"done","action":"sluice:BeginAuditFile"' + key + ',"deleted":3' + lines[3][lines[3].index(',"hash":'):]
os.remove(sys.argv[1] + '/000000000001.log')
open(sys.argv[1] + '/000000000004.log', 'w').writelines(lines[3:])
EOF
status "the beginning is taken out" 1 "$sluice" audit verify "$work/copy"
told "which is told" "^000000000004.log:1: line 4 does not link to the preceding line"

# The last flush is gone, and of the two places of the note of the end one takes the other's.
for place in 0 1; do
    rm -rf "$work/copy"
    cp -r "$log" "$work/copy"
    sed -i '$d' "$work"/copy/000000000001.log
    dd if="$log/end" of="$work/copy/end" bs=512 count=1 skip=$place seek=$((1 - place)) conv=notrunc status=none
    status "the end is cut off with its note" 1 "$sluice" audit verify "$work/copy"
done
rm "$work/copy/000000000001.log"
status "the file is gone" 1 "$sluice" audit verify "$work/copy"
status "no folder" 1 "$sluice" audit verify "$work/nowhere"
status "no log" 1 "$sluice" audit show "$work"

checked cli_audit
