# Init container of a node: creates its certificate, determines its zone, and adds it to the
# cluster.
. /scripts/lib.sh
number=$((${POD_NAME##*-} + 1))
address=$POD_NAME.$HEADLESS:4570

kafka=$(kafka_address)
certificate node "$number" "$POD_NAME.$HEADLESS,$HOSTS${kafka:+,${kafka%:*}}"
certificate user admin --account "$ACCOUNT"

save_zone

# A node that the cluster does not list is new or was removed. Only nodes without replicas can be
# removed, so any data left on the volume is obsolete and would prevent the node from rejoining.
# Data of another cluster is kept; the node refuses to start with it.
data=/var/lib/sluice/data
if state=$(state_of "$number" 5) && [ "$state" = unknown ]; then
    cluster=$(sluice cluster status | sed -n 's/^cluster  *//p')
    if [ -e "$data/identity" ] &&
        [ "$(od -An -tx1 -j 16 -N 16 "$data/identity" | tr -d ' \n')" = "$cluster" ]; then
        rm -rf "$data"
    fi
    sluice node add "$number" "$address" >&2
fi
