#!/bin/bash
# Tests `sluice produce` on one real node: lines, keys and frames; one outcome per record, in input
# order; and exit statuses.
# Usage: cli_produce.sh (executables from $SLUICE_BUILD, default build/)
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"

node_start --limits off
"$sluice" stream create s --shards 3 >/dev/null
# Counts the outcomes by status, ignoring shard and sequence numbers, which vary.
words() { awk '{ print $1, $2 ~ /^[A-Z_]+$/ ? $2 : "" }' "$work/out" | sort | uniq -c | sed 's/^ *//; s/ *$//' | tr '\n' ';'; }

status "lines" 0 "$sluice" produce s < <(seq 3000)
same "each has its outcome" "3000 done;" "$(words)"
same "and is there" "$(seq 3000 | md5sum)" "$("$sluice" get s | sort -n | md5sum)"
status "no input" 0 "$sluice" produce s </dev/null
same "no outcome" "" "$(cat "$work/out")"

# With one key the sequence numbers increase, which shows that the outcomes are in input order. Each
# outcome identifies its record.
"$sluice" stream create keyed --shards 2 >/dev/null
status "lines with a key" 0 "$sluice" produce keyed --keyed < <(seq 500 | sed 's/^/k\t/')
same "their outcomes rise" "$(cut -d' ' -f3 "$work/out" | md5sum)" "$("$sluice" get keyed --format json | jq -r .sequence | md5sum)"
same "the key is no part of the data" "$(seq 500 | md5sum)" "$("$sluice" get keyed | md5sum)"
status "a line without a tab" 1 "$sluice" produce keyed --keyed < <(printf 'k\tgood\nbad\nk\tnever read\n')
told "is named" "line 2 has no tab"
same "what stands before it is stored" 501 "$("$sluice" get keyed | wc -l)"

# Frames hold arbitrary bytes. The script's argument is the number of bytes to cut from the end.
cat >"$work/frames.py" <<'PYTHON'
import struct, sys

out = b"".join(struct.pack(">II", len(k), 3000) + k + bytes(i % 256 for i in range(n, n + 3000)) for n, k in enumerate([b"k", b"", b"\xff"] * 500))
open(1, "wb").write(out[: len(out) - int(sys.argv[1])])
PYTHON
"$sluice" stream create framed --shards 2 >/dev/null
status "frames" 0 "$sluice" produce framed --frames < <(python3 "$work/frames.py" 0)
same "each has its outcome" "1500 done;" "$(words)"
same "the bytes come back" 1500 "$("$sluice" get framed --format json | jq -r 'select(.data_base64 | length == 4000) | 1' | wc -l)"
status "frames in aggregates" 0 "$sluice" produce framed --frames --aggregate 50k --unanswered 100 < <(python3 "$work/frames.py" 0)
same "as many records, but fewer stored" "3000 yes" "$("$sluice" get framed --format json --deaggregate | wc -l) $([ "$("$sluice" get framed --format json | wc -l)" -lt 3000 ] && echo yes)"
status "a cut frame" 1 "$sluice" produce framed --frames < <(python3 "$work/frames.py" 1)
told "is told" "the input ends in the middle of record 1500"
status "lengths that cannot be" 1 "$sluice" produce framed --frames <<<"these are lines"
told "are told" "invalid key and data lengths"
status "frames have keys" 2 "$sluice" produce framed --frames --keyed </dev/null

status "a stream that does not exist" 1 "$sluice" produce nosuch < <(seq 5)
same "each record is rejected" "5 rejected NOT_FOUND;" "$(words)"
status "a name that is empty" 2 "$sluice" produce "" < <(seq 5)
told "is asked for" "STREAM must not be empty"
status "a record that is too large" 1 "$sluice" produce s < <(echo small; head -c 2000000 /dev/zero | tr '\0' x; echo; echo small)
same "is rejected among others" "done rejected done" "$(cut -d' ' -f1 "$work/out" | tr '\n' ' ' | sed 's/ $//')"

# When the reader of the outcomes exits, the command exits too, even with input left.
yes | timeout 60 "$sluice" produce s 2>/dev/null | head -n 1 >/dev/null
same "a command whose reader has gone ends" 1 "${PIPESTATUS[1]}"

"$sluice" produce s < <(seq 5) >/dev/full 2>"$work/err"
same "outcomes that cannot be written" 1 $?
told "are told" "cannot write the outcomes: No space left on device"

checked cli_produce
