#!/bin/bash
# Keys by the command against one real node: made, named, used by a stream, rotated, disabled, imported, deleted; what cannot be done is told.
# Usage: cli_key.sh (programs of $SLUICE_BUILD, default build/)
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"
# field KEY FIELD: of its description
field() { "$sluice" -o json key describe "$1" | python3 -c "import json, sys; print(json.load(sys.stdin)['$2'])"; }

node_start --limits off

status "a stream is created" 0 "$sluice" stream create s
same "the cluster has its own key" "ENABLED 1 alias/aws/kinesis" "$("$sluice" key list | awk 'NR == 2 { print $2, $3, $4 }')"
status "a key is created" 0 "$sluice" key create --alias orders --description "of orders" --tags team=a
id=$(cat "$work/out")
same "its id is printed" 36 ${#id}
same "it has its name" "['alias/orders']" "$(field "$id" aliases)"
same "and its tags" "{'team': 'a'}" "$(field alias/orders tags)"
status "an alias is there already" 1 "$sluice" key alias orders "$id"
told "which" "alias/orders already"
keys() { "$sluice" key list | wc -l; }
before=$(keys)
status "a key is not made for an alias that is taken" 1 "$sluice" key create --alias orders
told "why" "alias/orders already"
status "nor for one that nobody gets" 1 "$sluice" key create --alias alias/aws/mine
same "none was made" "$before" "$(keys)"
status "another alias" 0 "$sluice" key alias alias/more "$id"
same "both are told" "['alias/more', 'alias/orders']" "$(field "$id" aliases)"
status "it goes" 0 "$sluice" key alias more --delete
status "no such key" 1 "$sluice" key describe alias/nosuch
told "which" "no key alias/nosuch"

# A stream gets the key; what was put before stays readable.
for i in $(seq 20); do echo "line $i"; done >"$work/lines"
status "records by the cluster's own key" 0 "$sluice" put s --key k "$work/lines"
status "the stream gets a key" 0 "$sluice" stream encrypt s alias/orders
status "records by that key" 0 "$sluice" put s --key k "$work/lines"
same "it is told" "alias/orders" "$("$sluice" stream describe s | sed -n 's/^key  *//p')"
status "the key is rotated" 0 "$sluice" key rotate alias/orders
status "records by its second version" 0 "$sluice" put s --key k "$work/lines"
same "all are read" 60 "$("$sluice" get s | wc -l)"
status "it rotates by itself" 0 "$sluice" key rotation "$id" --days 90
same "every so many days" "90 2" "$(field "$id" rotate_days) $(field "$id" versions | grep -o version | wc -l)"

status "the stream goes back to the cluster's own key" 0 "$sluice" stream encrypt s --stop
status "and gets another at once" 0 "$sluice" stream encrypt s alias/orders
same "its id is told" "$id" "$("$sluice" stream describe s | sed -n "s/^key's id  *//p")"
status "all keys are renewed" 0 "$sluice" key renew
for _ in $(seq 100); do
    [ "$(field "$id" versions | grep -o version | wc -l)" -gt 2 ] && break
    sleep 0.1
done
same "the key has new material" 3 "$(field "$id" versions | grep -o version | wc -l)"
same "all are still read" 60 "$("$sluice" get s | wc -l)"

# Imported material.
status "a key for imported material" 0 "$sluice" key create --external
outside=$(cat "$work/out")
printf %032d 1 >"$work/material"
printf %032d 2 >"$work/other"
printf %031d 1 >"$work/short"
status "31 bytes are none" 1 "$sluice" key import "$outside" "$work/short"
status "it is imported" 0 "$sluice" key import "$outside" "$work/material"
same "it is usable" ENABLED "$(field "$outside" status)"
status "the material is dropped" 0 "$sluice" key drop-material "$outside"
same "it is not usable" PENDING_IMPORT "$(field "$outside" status)"
for _ in $(seq 50); do # the cluster makes another root first, and with it another import key
    "$sluice" key import "$outside" "$work/other" 2>&1 | grep -q "original material" && break
    sleep 0.1
done
status "another one is refused" 1 "$sluice" key import "$outside" "$work/other"
told "and why" "differs from the key's original material"
status "the same is taken" 0 "$sluice" key import "$outside" - <"$work/material"

# The end of a key.
status "the own key stays" 1 "$sluice" key delete alias/aws/kinesis
status "a key is to be deleted" 0 "$sluice" key delete "$outside" --days 7
same "it waits" PENDING_DELETION "$(field "$outside" status)"
status "it is kept" 0 "$sluice" key cancel-deletion "$outside"
same "and disabled" DISABLED "$(field "$outside" status)"
status "a disabled key is no stream's" 1 "$sluice" stream encrypt s "$outside"
told "and why" "is disabled"
status "it is enabled" 0 "$sluice" key enable "$outside"
status "the cluster's own key again" 0 "$sluice" stream encrypt s --stop

checked cli_key
