#!/bin/bash
# Three nodes under load whose keys are rotated a hundred times while each of them is killed in turn: nobody notices. A key that is disabled closes its stream on every node within a second, until it is
# enabled; one that is destroyed closes it for ever, also after restarts, on an old disk, and for all old disks together. The same with 1,000 rotations and 10 million records: tests/nonces/run.
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"

dir=$work/cluster
rotations=100 lines=12000
must "three nodes start" cluster_up "$dir" --nodes 3 --set limits=off --set vault-file=vault # beside the data folder, in each node's own
endpoints=${SLUICE_ENDPOINTS//,/ }
for s in load shut gone; do
    must "a stream is created" exits 0 "$sluice" stream create "$s" --shards 2
done
must "so are keys" exits 0 "$sluice" key create --alias load
must "  another" exits 0 "$sluice" key create --alias shut
must "  and one for material from elsewhere" exits 0 "$sluice" key create --alias gone --external
head -c 32 /dev/urandom >"$work/material"
must "  which it gets" exits 0 "$sluice" key import alias/gone "$work/material"
rm "$work/material"
for s in load shut gone; do
    must "the stream $s is encrypted" exits 0 "$sluice" stream encrypt "$s" "alias/$s"
done
active() { "$sluice" -o json stream describe "$1" | jq -e '.status == "ACTIVE"' >/dev/null; }
for s in shut gone; do
    must "  and every node knows" until_ok 10 active "$s"
done
sleep 0.5 # the shards hear of it through their logs
must "the others have records" exits 0 "$sluice" put shut <(seq 100)
must "  both" exits 0 "$sluice" put gone <(seq 100)

# ---- an old disk of each node, for later ----
must "all three are taken down" "$cluster" down --dir "$dir"
for n in 1 2 3; do
    cp -a "$dir/node-$n/data" "$dir/node-$n/old"
    cp "$dir/node-$n/vault" "$work/vault-$n"
done
must "and up again" cluster_up "$dir"

# ---- rotations and kills under load ----
"$sluice" get load --follow >"$work/followed" 2>"$work/follow.err" &
follower=$!
started_pids+=("$follower")
seq "$lines" | awk '{ print } NR % 60 == 0 { fflush(); system("sleep 0.06") }' | "$sluice" put load >"$work/put.out" 2>"$work/put.err" &
putter=$!
started_pids+=("$putter")
rotate() {
    for ((i = 0; i < rotations; i++)); do
        "$sluice" key rotate alias/load 2>>"$work/rotate.err" || return 1
    done
}
rotate &
rotator=$!
started_pids+=("$rotator")
for n in 1 2 3; do
    must "node $n is killed" "$cluster" kill "$n" --dir "$dir"
    sleep 0.7
    must "  and comes back" "$cluster" start "$n" --dir "$dir"
done
check "every rotation was done" wait "$rotator"
check "the key has as many versions" until_ok 5 bash -c '"$1" -o json key describe alias/load | jq -e --argjson n "$2" "(.versions | length) == \$n + 1" >/dev/null' sh "$sluice" "$rotations"
check "every line was acknowledged" wait "$putter"
followed_all() { [ "$(wc -l <"$work/followed")" -ge "$lines" ]; }
check "the follower has them" until_ok 15 followed_all
check "each once" same_lines <(seq "$lines") "$work/followed"

# ---- a disabled key ----
refused() { # STREAM TEXT: at each node, for puts and gets
    local at
    for at in $endpoints; do
        exits 1 "$sluice" --endpoint "$at" get "$1" && says "$2" && [ ! -s "$work/out" ] || return 1
        exits 1 "$sluice" --endpoint "$at" put "$1" <(echo more) && says "$2" || return 1
    done
}
quietly() { "$@" >/dev/null; }
must "a key is disabled" exits 0 "$sluice" key disable alias/shut
check "soon nobody can read or write what it seals" until_ok 1 quietly refused shut 'the key is disabled'
check "  nor later" refused shut 'the key is disabled'
check "the other stream goes on" exits 0 "$sluice" put load <(echo on)
must "the key is enabled" exits 0 "$sluice" key enable alias/shut
check "and all is as it was" until_ok 1 exits 0 "$sluice" get shut
check "  every record" same_lines <(seq 100) "$work/out"

# ---- a destroyed one ----
must "the material of a key is dropped, and nobody else has it" exits 0 "$sluice" key drop-material alias/gone --force
check "soon its stream cannot be read or written" until_ok 1 quietly refused gone 'has no key material'
renewed() { # each vault has changed, and holds one pair again
    for n in 1 2 3; do
        ! cmp -s "$work/vault-$n" "$dir/node-$n/vault" && [ "$(stat -c %s "$dir/node-$n/vault")" -eq "$(stat -c %s "$work/vault-$n")" ] || return 1
    done
}
check "the cluster's root is made anew, for new vaults" until_ok 20 renewed

# ---- an old disk comes back ----
must "node 3 is stopped" "$cluster" stop 3 --dir "$dir"
mv "$dir/node-3/data" "$dir/node-3/data.away"
cp -a "$dir/node-3/old" "$dir/node-3/data"
check "with an old disk it is not taken back" bash -c '! "$1" start 3 --dir "$2" --timeout 10 2>/dev/null' sh "$cluster" "$dir"
check "  and says why" grep -q 'older' "$dir/node-3/log"
"$cluster" kill 3 --dir "$dir" >/dev/null 2>&1 || true
rm -rf "$dir/node-3/data"
must "with an empty one it joins anew" "$cluster" start 3 --dir "$dir"
check "all nodes are well again" until_ok 20 quietly "$cluster" status --dir "$dir"
check "the stream stays closed on each" until_ok 5 quietly refused gone 'has no key material'

# ---- all disks are old: a backup of the whole cluster. Its data folders agree with each other, but nothing is left that opens them ----
must "all three are taken down" "$cluster" down --dir "$dir"
for n in 1 2 3; do
    mv "$dir/node-$n/data" "$dir/node-$n/now"
    cp -a "$dir/node-$n/old" "$dir/node-$n/data"
    (cd "$dir/node-$n" && exec "$sluiced" --config "$dir/node-$n/config" >>"$dir/node-$n/log" 2>&1 </dev/null) &
    started_pids+=("$!")
    backup[n]=$!
done
admin=${ADMIN_ENDPOINTS%%,*}
closed() { [ "$(curl -sS -o "$work/ready" -w '%{http_code}' "$admin/health/ready")" = 503 ] && grep -q "not yet shared with this node's vault" "$work/ready"; }
check "from a backup of before the nodes cannot open the keys" until_ok 15 closed
timeout 5 "$sluice" get gone >"$work/out" 2>"$work/err" || true
check "so what the key had sealed is not read" [ ! -s "$work/out" ]
kill -KILL "${backup[@]}"
wait "${backup[@]}" 2>/dev/null || true
for n in 1 2 3; do
    rm -rf "$dir/node-$n/data"
    mv "$dir/node-$n/now" "$dir/node-$n/data"
done
must "with their own disks they start" cluster_up "$dir"
check "the stream of the destroyed key stays closed" until_ok 5 quietly refused gone 'has no key material'
check "everything else is there" exits 0 "$sluice" get load
check "  all of it" [ "$(wc -l <"$work/out")" -eq $((lines + 1)) ]
