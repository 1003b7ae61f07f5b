# Init container of a node: creates its certificate, determines its zone, and adds it to the
# cluster.
. /scripts/lib.sh
number=$((${POD_NAME##*-} + 1))
address=$POD_NAME.$HEADLESS:4570

node_certificates
[ "$TLS" != true ] || digest_authorities >"$run/authorities.sha256"

save_zone

# A new cluster would write the administrator's access key to a volume. The pods use certificates,
# so this key exists only in memory.
echo "SLAK$(head -c 10 /dev/urandom | base32) $(head -c 30 /dev/urandom | base64)" \
    >"$run/administrator"

# The cluster may need this node in order to respond, so the wait has a limit. Nodes that join wait
# longer, because a busy cluster must still admit them.
deadline=$(($(date +%s) + 60))
timeout_s=$((number > FOUNDERS ? 20 : 5))
until state=$(state_of "$number" "$timeout_s"); do
    if [ "$number" -le "$FOUNDERS" ] || [ "$(date +%s)" -ge "$deadline" ]; then
        log "the cluster is not responding, so node $number starts without a membership check"
        break
    fi
    sleep 1
done

# A node that the cluster does not list is new or was removed. Only nodes without replicas can be
# removed, so any data left on the volume is obsolete and would prevent the node from rejoining.
# Data of another cluster is kept; the node refuses to start with it.
data=/var/lib/sluice/data
if [ "$state" = unknown ]; then
    cluster=$(sluice cluster status | sed -n 's/^cluster  *//p')
    if [ -e "$data/identity" ] &&
        [ "$(od -An -tx1 -j 16 -N 16 "$data/identity" | tr -d ' \n')" = "$cluster" ]; then
        rm -rf "$data"
    fi
    sluice node add "$number" "$address" >&2
fi
