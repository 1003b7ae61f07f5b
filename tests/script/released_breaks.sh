#!/bin/bash
# Tests that released_interface.sh reports each kind of break, and accepts additions.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"
changed=$work/build tree=$work/tree
mkdir -p "$changed/client" "$tree/client"
ln -s "$build"/sluice-{query,agent,worker,function} "$changed/"
cp -r "$root"/client/{cli,common,agent,publisher} "$tree/client/"

# filter_output PROGRAM PATTERN SED_SCRIPT: changes the output if the arguments match the pattern
filter_output() {
    printf '#!/bin/bash\n[[ "$*" =~ %s ]] || exec %q "$@"\n%q "$@" | sed %q\n' \
        "$2" "$build/$1" "$build/$1" "$3" >"$changed/$1"
    chmod +x "$changed/$1"
}
# shellcheck disable=SC2016 # Markdown
filter_output sluice 'manual|list' '
    s/`--warm N`/`--heat N`/; s/`--max-shards N`/`--max-shards`/
    s/^### sluice key renew/### sluice key refresh/
    s/^NAME  *STATUS  *SHARDS/NAME  SHARDS  STATUS/; s/^ACCESS KEY.*/&  ADDED/
    s/"on_demand":false/"on_demand":"no"/g; s/"access_key":/"added":1,"key_id":/'
# shellcheck disable=SC2016 # Markdown
filter_output sluiced manual '
    /^| `node-id`/d; s/^\(| `sluice_ready` | \)gauge/\1counter/; s/`version`, `node`/`version`/'
ln -s "$build/client/libsluice.so" "$changed/client/"
objcopy --localize-symbol=sluice_error_name "$build/client/libsluice.a" "$changed/client/libsluice.a"
sed -i 's/"SIZE", *"REASON"/"SIZE", "AGE", "REASON"/; s/"round"/"cycle"/' \
    "$tree/client/cli/backup/store_points.c"
sed -i 's/"RESULT"/"RESULT", "ADDED"/' "$tree/client/cli/migrate/verify.c"
sed -i 's/"deleted",/key_name(),/' "$tree/client/cli/streams/stream_trim.c"
sed -i '/"skipHeaderLines"/d' "$tree/client/agent/settings_list.c"

status "the check fails" 1 env SLUICE_BUILD="$changed" "$root/tests/script/released_interface.sh" \
    --tree "$tree" --wait 0
while read -r message; do
    if grep -q "$message" "$work/out"; then ok; else fail "not reported: $message"; fi
done <<'END'
sluice stream create: the released flag --warm= is missing
the released flag --max-shards= has become --max-shards\.
the released command key_renew is missing
sluiced: the released setting node-id is missing
the released setting skipHeaderLines is missing
the released metric sluice_ready:gauge has become sluice_ready:counter
the released metric sluice_build_info{node} is missing
sluice store points: the released table .* has become .*|SIZE|AGE|REASON.* put new ones last
sluice stream list (run): the released table .* has become NAME|SHARDS|STATUS
sluice store points: the released JSON key round is missing
the released JSON field \[\].on_demand:boolean has become \[\].on_demand:string
the released JSON field \[\].access_key is missing
the released symbol sluice_error_name is missing
sluice key refresh: sources.py does not find
stream_trim.c: .* computes JSON keys or headings, so its output is not compared
END
same "additions pass" "" "$(grep -i 'added\|migrate verify' "$work/out")"
checked released_breaks
