#!/bin/bash
# Secrets in the memory of a running node: a KMS key's material and the vault's passphrase lie only in pages that are locked and left out of core dumps. When the material is dropped no copy is left.
# Neither is ever in a file of the node, its log or its command line.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"

# 32 bytes as letters, so that files can be searched too.
printf 'material-%023d' $((RANDOM * RANDOM)) >"$work/material"
printf 'passphrase-%021d' $((RANDOM * RANDOM)) >"$work/passphrase"

# found FILE: how many copies the process has in protected memory, and elsewhere
found() {
    python3 - "$node" "$1" <<'END'
import re
import sys

secret = open(sys.argv[2], "rb").read()
regions = re.findall(r"^([0-9a-f]+)-([0-9a-f]+) r[^\n]*\n(?:[A-Z][a-z_A-Z]*: +[^\n]*\n)*?VmFlags:([^\n]*)", open(f"/proc/{sys.argv[1]}/smaps").read(), re.M)
assert len(regions) > 50
protected = elsewhere = 0
with open(f"/proc/{sys.argv[1]}/mem", "rb", buffering=0) as memory:
    for first, end, flags in regions:
        at, end = int(first, 16), int(end, 16)
        if "io" in flags.split():
            continue
        text = b""
        while at < end:
            memory.seek(at)
            try:
                piece = memory.read(min(end - at, 1 << 24))
            except OSError:
                break  # pages without memory behind them
            if not piece:
                break
            text = text[-31:] + piece
            n = text.count(secret)
            if {"dd", "lo"} <= set(flags.split()):
                protected += n
            else:
                elsewhere += n
            at += len(piece)
print(protected, elsewhere)
END
}

node_start --core-dumps true --vault passphrase --vault-secret "$work/passphrase" --limits off # core-dumps: else only root may look
passphrase=$(found "$work/passphrase")
[ "${passphrase#* }" = 0 ] || fail "the passphrase is in memory that is not protected: $passphrase"

key=$("$sluice" key create --external) && { "$sluice" key import "$key" "$work/material" && "$sluice" stream create s && "$sluice" stream encrypt s "$key"; } >"$work/out" || exit 1
seq 1000 | "$sluice" put s 2>/dev/null || fail "records are put"
[ "$("$sluice" get s | wc -l)" = 1000 ] || fail "records are read"
in_use=$(found "$work/material")
[ "${in_use% *}" -gt 0 ] || fail "the search does not find the key that is in use"
[ "${in_use#* }" = 0 ] || fail "the key is in memory that is not protected: $in_use"

"$sluice" key drop-material "$key" --force >"$work/out" || exit 1
for _ in $(seq 100); do
    left=$(found "$work/material")
    [ "$left" != "0 0" ] || break
    sleep 0.1
done
[ "$left" = "0 0" ] || fail "copies of a key without material: $left"

for secret in passphrase material; do
    if grep -rqaF -f "$work/$secret" "$work/data" "$work/log" "/proc/$node/cmdline"; then
        fail "the $secret is in a file"
    fi
done
exit $failed
