#!/bin/bash
# Files written by hand, on Windows or by other programs give the same records and policies as clean
# files, or an error that names the cause. `sluice put` reports what throttles it and where to
# resume.
# Usage: cli_files.sh (executables from $SLUICE_BUILD, default build/)
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"

node_start

# stored LABEL EXPECTED: checks the contents of the stream s, then recreates it.
stored() {
    same "$1" "$2" "$("$sluice" get s | od -An -c | tr -s ' \n' ' ')"
    "$sluice" stream delete s 2>/dev/null
    "$sluice" stream create s 2>/dev/null
}
"$sluice" stream create s 2>/dev/null

# Byte order marks and encodings.
printf '\xef\xbb\xbfone\ntwo\n' >"$work/marked"
status "a file with a byte order mark" 0 "$sluice" put s "$work/marked"
told "the mark is told" "byte order mark"
stored "and not put" " o n e \n t w o \n "
status "the same as it is" 0 "$sluice" put s --raw "$work/marked"
stored "has it" " 357 273 277 o n e \n t w o \n "
for encoding in UTF-16LE UTF-16BE UTF-32LE UTF-32BE; do
    printf '\xef\xbb\xbf\xc3\xa4\n\xf0\x9f\x98\x80' | iconv -f UTF-8 -t $encoding >"$work/wide"
    status "$encoding" 0 "$sluice" put s "$work/wide"
    told "is told" "to UTF-8"
    stored "and put as UTF-8" " 303 244 \n 360 237 230 200 \n "
done
printf '\xff\xfea' >"$work/half"
status "half of a UTF-16 file" 1 "$sluice" put s "$work/half"
told "how to put it all the same" "--raw"
printf 'x\xef\xbb\xbf\n\xff\xfe\n\0\n' >"$work/bytes"
status "marks elsewhere" 0 "$sluice" put s "$work/bytes"
stored "are data" " x 357 273 277 \n 377 376 \n \0 \n "

# CR LF line endings do not change the partition key.
printf 'user=ann\r\nuser=ann\n' >"$work/windows"
status "CR LF" 0 "$sluice" put s --key-regex 'user=(.*)$' "$work/windows"
told "is told" "--crlf to remove it"
same "it is in no key" '"key":"ann" "key":"ann"' "$("$sluice" -o json get s | grep -o '"key":"[^"]*"' | tr '\n' ' ' | sed 's/ $//')"
stored "but in the data" " u s e r = a n n \r \n u s e r = a n n \n "
status "CR LF ends a line" 0 "$sluice" put s --crlf "$work/windows"
stored "and is no data" " u s e r = a n n \n u s e r = a n n \n "

# The command waits on pipes that another program left non-blocking.
seq 1 100000 >"$work/many"
"$sluice" stream update s --limits off 2>/dev/null
cat >"$work/nonblocking.py" <<'END'
import fcntl, os, subprocess, sys, threading, time
command, given, back = sys.argv[1], open(sys.argv[2], "rb").read(), b""
def pipe():
    ends = os.pipe()
    for end in ends:
        fcntl.fcntl(end, fcntl.F_SETFL, os.O_NONBLOCK)
    return ends
r, w = pipe()
put = subprocess.Popen([command, "put", "s"], stdin=r, stderr=subprocess.DEVNULL)
os.close(r)
fcntl.fcntl(w, fcntl.F_SETFL, 0)
time.sleep(0.3)  # the first read finds no data
try:
    with os.fdopen(w, "wb") as f:
        f.write(given)
except BrokenPipeError:
    pass
print("put", put.wait())
r, w = pipe()
get = subprocess.Popen([command, "get", "s"], stdout=w)
os.close(w)
fcntl.fcntl(r, fcntl.F_SETFL, 0)
time.sleep(0.3)  # the pipe fills up
while data := os.read(r, 1 << 16):
    back += data
print("get", get.wait(), back == given)
END
same "non-blocking pipes" "put 0 get 0 True" "$(timeout 60 python3 "$work/nonblocking.py" "$sluice" "$work/many" | tr '\n' ' ' | sed 's/ $//')"

# Output does not overwrite what the user types on a terminal.
cat >"$work/typing.py" <<'END'
import os, pty, sys, time
pid, terminal = pty.fork()
if pid == 0:
    os.execv(sys.argv[1], [sys.argv[1], "put", "s"])
os.write(terminal, b"typed\n")
time.sleep(0.8)
os.write(terminal, b"half")
time.sleep(0.4)
shown = os.read(terminal, 1 << 16)
os.write(terminal, b" a line\n\x04")
os.waitpid(pid, 0)
print("acknowledged" in shown.decode(), "Ctrl-D" in shown.decode())
END
same "typed lines" "False True" "$(timeout 30 python3 "$work/typing.py" "$sluice")"
same "are put" 1 "$("$sluice" get s | grep -c '^half a line$')"

# Policies: the error shows the position of invalid JSON.
printf '\xef\xbb\xbf{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*","Action":"kinesis:*","Resource":"*"}}\r\n' >"$work/policy"
status "a policy with a byte order mark" 0 "$sluice" stream policy s --set "$work/policy"
iconv -f UTF-8 -t UTF-16LE <"$work/policy" >"$work/wide"
status "in UTF-16" 0 "$sluice" stream policy s --set "$work/wide"
printf '{\n  // all may read\n  "Statement": []\n}\n' >"$work/policy"
status "with a comment" 1 "$sluice" stream policy s --set "$work/policy"
told "the line" "line 2"
told "the cause" "no comments"
printf '{\n  "Version": "2012-10-17",\n}\n' >"$work/policy"
status "with a comma too many" 1 "$sluice" policy set p "$work/policy"
told "the line" "line 3"
told "the cause" "remove the comma"

# A throttled put names the stream's limits, which can be turned off.
status "a stream without limits" 0 "$sluice" stream create free --limits off
same "has none" off "$("$sluice" -o json stream describe free | grep -o '"limits":"[^"]*"' | cut -d '"' -f 4)"
status "limits of another kind" 2 "$sluice" stream create other --limits none
"$sluice" stream create slow 2>/dev/null
status "more than a shard's limit" 0 "$sluice" -o json put slow < <(seq 1 5000)
told "the way out" "stream update slow --limits off"
same "it is counted" yes "$(python3 -c 'import json, sys; print("yes" if json.load(sys.stdin)["throttled"] > 0 else "no")' <"$work/out")"

# A put that gives up leaves exactly the missing lines, whichever shards made progress. The lines
# are long, so only a few fit into one second.
"$sluice" stream create part --shards 4 2>/dev/null
python3 -c 'for i in range(1, 301): print(i, "x" * 100000)' >"$work/numbers"
status "some lines of many" 1 "$sluice" put part --timeout 1 "$work/numbers"
told "others behind the first missing one are there" "later lines were stored"
"$sluice" stream delete part 2>/dev/null
"$sluice" stream create part --shards 4 2>/dev/null
status "the same with --rest" 1 "$sluice" put part --timeout 1 --rest "$work/rest" "$work/numbers"
"$sluice" stream update part --limits off 2>/dev/null
status "the rest is put" 0 "$sluice" put part --rest "$work/none" "$work/rest"
same "each line is there once" "$(md5sum <"$work/numbers")" "$("$sluice" get part | sort -n | md5sum)"
same "nothing is left" 0 "$(wc -c <"$work/none")"
status "the input is not overwritten" 1 "$sluice" put part --rest "$work/numbers" "$work/numbers"
same "it is as it was" 300 "$(wc -l <"$work/numbers")"

checked cli_files
