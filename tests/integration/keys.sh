#!/bin/bash
# Encryption at rest, on real processes: what clients put is in no file of the data folders and on no link between nodes; nodes that start while the controller has no quorum read and write; a key that is disabled closes
# its stream and no other.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"

dir=$work/three
data_mark=planted-in-the-data-$RANDOM$RANDOM
key_mark=planted-as-a-key-$RANDOM$RANDOM

# One voter of the controller: its death takes the controller's quorum, and leaves the shards theirs.
# In plain text, or nothing could be seen on the links anyway.
must "three nodes start" cluster_up "$dir" --nodes 3 --set tls=off --set limits=off --set controller-nodes=1
must "a stream is created" exits 0 "$sluice" stream create openly --shards 4
must "its shards have leaders" until_ok 10 has_leaders openly
seq -f "$data_mark-%06.0f" 3000 >"$work/lines"
check "records are put" exits 0 "$sluice" put openly --key-regex '[0-9]*$' "$work/lines"
check "and some under one key" exits 0 "$sluice" put openly --key "$key_mark" <(printf 'a\nb\n')
printf 'a\nb\n' >>"$work/lines"
check "all are read" exits 0 "$sluice" get openly
check "as they were" same_lines "$work/lines" "$work/out"

# ---- on the disk ----
found() { grep -rlaF -- "$1" "$dir"/node-*/; }
check "the search finds what is in the clear: the stream's name" eval 'found openly >"$work/names"'
check "the data is in no file of the nodes" eval '! found "$data_mark"'
check "nor are partition keys" eval '! found "$key_mark"'
reads() { timeout -s KILL 4 "$sluice" consume reader openly --worker "$1" >"$work/consumed"; [ -s "$work/consumed" ]; } # and dies with its leases
check "a worker of an application reads" reads "$data_mark-worker"
check "who it is is stored" eval '"$sluice" -o json app leases reader | grep -qF "$data_mark-worker"'
check "but in no file of the nodes" eval '! found "$data_mark"'
check "the vault is its owner's alone" [ "$(stat -c %a "$dir/node-1/data/vault")" = 600 ]
check "a crash writes no core file" grep -qE '^Max core file size +0 +0 ' "/proc/$(node_pid "$dir" 1)/limits"

# ---- between the nodes ----
# Pairs of ports whose both ends belong to nodes: the links. A client's connection has one end there.
links() { ss -tnpH state established | awk '/"sluiced"/ { sub(/.*:/, "", $3); sub(/.*:/, "", $4); print ($3 + 0 < $4 + 0 ? $3 " " $4 : $4 " " $3) }' | sort | uniq -d; }
if [ -n "${own_network:-}" ]; then
    mkfifo "$work/until"
    python3 "$repo/tests/integration/carried.py" "$data_mark" "$key_mark" <"$work/until" >"$work/carried" 2>"$work/listener" &
    listener=$!
    started_pids+=("$listener")
    exec {until}>"$work/until"
    must "all connections are listened to" until_ok 30 grep -q listening "$work/listener"
    check "records are put meanwhile" exits 0 "$sluice" put openly --key "$key_mark" <(seq -f "$data_mark-on-the-wire-%g" 20)
    seq -f "$data_mark-on-the-wire-%g" 20 >>"$work/lines"
    links >"$work/links"
    exec {until}>&-
    check "nothing was missed" wait "$listener"
    check "the client's connection carried them" [ -n "$(sort "$work/carried" | comm -23 - "$work/links")" ]
    check "the nodes have links" [ -s "$work/links" ]
    check "none of which carried data or keys" [ -z "$(sort "$work/carried" | comm -12 - "$work/links")" ]
fi

# ---- a key of one's own ----
must "a key is created" exits 0 "$sluice" key create --alias alias/mine
must "another stream is created" exits 0 "$sluice" stream create mine
must "and encrypted by the key" exits 0 "$sluice" stream encrypt mine alias/mine
check "it takes records" exits 0 "$sluice" put mine <(seq 100)
check "and gives them" exits 0 "$sluice" get mine
check "the key is disabled" exits 0 "$sluice" key disable alias/mine
closed() { exits 1 timeout 20 "$sluice" get mine && says disabled; }
check "soon its stream cannot be read" until_ok 5 closed
check "the other stream can" exits 0 "$sluice" get openly
check "the key is enabled" exits 0 "$sluice" key enable alias/mine
opened() { exits 0 timeout 20 "$sluice" get mine && same_lines <(seq 100) "$work/out"; }
check "and its stream can be read again" until_ok 5 opened

# ---- without the controller ----
voter=$("$sluice" -o json cluster status | jq -r .controller_leader)
others=()
for n in 1 2 3; do
    [ "$n" = "$voter" ] || others+=("$n")
done
must "the controller's only voter is killed" "$cluster" kill "$voter" --dir "$dir"
again=${others[0]}
must "another node is killed" "$cluster" kill "$again" --dir "$dir"
by_hand() { # NODE: deploy/cluster would wait for it to be ready
    (cd "$dir/node-$1" && exec "$sluiced" --config "$dir/node-$1/config" >>log 2>&1 </dev/null) &
    started_by_hand=$!
    started_pids+=("$started_by_hand")
}
by_hand "$again"
serves() { exits 0 timeout 20 "$sluice" get openly && same_lines "$work/lines" "$work/out"; }
check "the node that starts without the controller reads" until_ok 30 serves
check "and writes" exits 0 timeout 60 "$sluice" put openly <(echo "$data_mark-late")
echo "$data_mark-late" >>"$work/lines"
check "and reads what it wrote" serves
check "still nothing is in the clear" eval '! found "$data_mark"'

# A node that cannot know whether the cluster has keys takes nothing, from a producer who knows it from before.
mkfifo "$work/late"
"$sluice" put openly "$work/late" >/dev/null 2>"$work/late.err" &
started_pids+=($!)
exec {late}>"$work/late"
echo "$data_mark-early" >&"$late"
echo "$data_mark-early" >>"$work/lines"
check "a producer puts a record" until_ok 10 serves
kill -KILL "$started_by_hand"
wait "$started_by_hand" 2>/dev/null || true
must "both others are killed" "$cluster" kill "${others[1]}" --dir "$dir"
for n in "${others[@]}"; do
    rm "$dir/node-$n/data/keys"
    by_hand "$n"
done
leads() { grep -q "incarnation=$1" "$dir/node-$2/log" && sed "1,/incarnation=$1/d" "$dir/node-$2/log" | grep -q ' became shard leader group='; }
either_leads() { leads 3 "${others[0]}" || leads 2 "${others[1]}"; }
must "they lead shards" until_ok 20 either_leads
echo "$data_mark-unsealed" >&"$late"
sleep 3
check "without any copy of the keys they store no record" eval '! found "$data_mark"'
exec {late}>&-

# ---- switched off ----
"$cluster" down --dir "$dir" >/dev/null
must "there are free ports" free_ports
single_start "$work/plain" --encryption false
must "a node without encryption starts" until_ok 20 single_ready
must "a stream is created" exits 0 "$sluice" stream create plain
must "a key is created" exits 0 "$sluice" key create --alias alias/mine
must "another stream is created" exits 0 "$sluice" stream create sealed
must "and encrypted by the key" exits 0 "$sluice" stream encrypt sealed alias/mine
check "one takes a record" exits 0 "$sluice" put plain <(echo "$data_mark-plain")
check "so does the other" exits 0 "$sluice" put sealed <(echo "$data_mark-sealed")
check "one is stored as it is" eval 'grep -rqaF "$data_mark-plain" "$work/plain"'
check "what has a key is sealed all the same" eval '! grep -rqaF "$data_mark-sealed" "$work/plain"'
