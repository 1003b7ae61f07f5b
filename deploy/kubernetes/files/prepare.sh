# Init container of a node: creates its certificate, determines its zone, and adds it to the
# cluster.
. /scripts/lib.sh
number=$((${POD_NAME##*-} + 1))
address=$POD_NAME.$HEADLESS:4570

kafka=$(kafka_address)
certificate node "$number" "$POD_NAME.$HEADLESS,$HOSTS${kafka:+,${kafka%:*}}"
certificate user admin --account "$ACCOUNT"

: >"$run/zone"
if [ -n "$ZONE_LABEL" ]; then
    if ! api GET "/api/v1/nodes/$KUBERNETES_NODE?pretty=true" >"$run/labels"; then
        log "cannot read the zone label of $KUBERNETES_NODE: $(cat "$run/answer")"
        exit 1
    fi
    sed -n "s|^ *\"$ZONE_LABEL\": \"\([^\"]*\)\".*|\1|p" "$run/labels" | head -n 1 >"$run/zone"
fi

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
