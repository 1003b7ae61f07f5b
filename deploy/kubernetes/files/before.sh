# Helm hook before an installation, upgrade or rollback: creates the CAs and the passphrase of the
# vaults, and drains the nodes that a scale-down will remove. It refuses changes after which the
# nodes could not work.
. /scripts/lib.sh
nodes_path=/apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$NAME

# fetch PATH FILE: stores a Kubernetes object in $run/FILE, which is empty if it does not exist.
fetch() {
    api GET "$1?pretty=true" >"$run/$2" || [ "$(cat "$run/status")" = 404 ] ||
        fail "cannot get $1 from Kubernetes: $(cat "$run/answer")"
}

# Kubernetes restarts the next node once the previous one is ready, and a node with a full disk is
# ready. This only warns, because the release may be what repairs the cluster.
warn_of_unsafe_restart() {
    certificate user admin --account "$ACCOUNT"
    for n in $(seq "${present:-0}"); do
        status=0
        timeout 10 sluice cluster check --stop "$n" >"$run/check" 2>&1 || status=$?
        if [ $status = 5 ]; then
            log "warning: if this release restarts nodes, writes can stop while node $n is down:"
            cat "$run/check" >&2
        fi
        [ $status = 0 ] || break
    done
}

# Nodes can only be drained while they run.
refuse_omitted_nodes() {
    unlabeled=$(list_claims "!$removed_label")
    last=$(echo "$unlabeled" | tail -n 1)
    [ "${last:-0}" -le "$REPLICAS" ] ||
        refuse "replicaCount is $REPLICAS, but the volume claim data-$NAME-$((last - 1)) of node" \
            "$last exists, and shards may have no majority without it. Set replicaCount=$last," \
            "and scale down once the nodes run. If its data is obsolete, delete the claim instead"
}

# variable_of NAME: prints a variable of the pod in $run/pod.
variable_of() { sed -n "/\"name\": \"$1\"/{n;s/^ *\"value\": \"\(.*\)\"$/\1/p;}" "$run/pod"; }

# A node converts its vault file only from the type `file`. A pod that has not started may have
# converted nothing, and must not prevent the rollback of its settings.
refuse_other_vault() {
    default="file"
    [ ! -e $passphrase ] || default=passphrase
    [ "$VAULT" != default ] || VAULT=$default
    for pod in $(seq 0 $((${present:-$REPLICAS} - 1))); do
        fetch "/api/v1/namespaces/$NAMESPACE/pods/$NAME-$pod" pod
        sed -n '/"containerStatuses"/,$p' "$run/pod" | grep '"started"' >"$run/started" || continue
        ! grep -q false "$run/started" || continue
        [ "$(variable_of SLUICE_VAULT_FILE)" = "$VAULT_FILE" ] || continue
        locked_by=$(variable_of SLUICE_VAULT | cut -d : -f 1 | sed 's/^http$/https/; s/-if-new$//')
        [ -n "$locked_by" ] || ! grep -q chart-passphrase "$run/pod" || locked_by=$default
        case $locked_by in "" | file | "$VAULT") continue ;; esac
        refuse "the vault of $NAME-$pod is locked by '$locked_by', so the node could not start" \
            "with the setting vault '$VAULT'. Keep the current vault settings. If this was a" \
            "rollback, Helm has left it pending: run 'helm rollback $RELEASE' to cancel it"
    done
}

# Only a release without volumes gets a new passphrase. Existing volumes may need a lost one.
create_passphrase() {
    claims=$(list_claims "")
    if [ -z "$claims" ]; then
        head -c 30 /dev/urandom | base64 >"$run/passphrase"
        create_secret "$NAME-vault" passphrase
        log "back up the secret $NAME-vault: the records cannot be read without it"
    else
        log "warning: volume claims exist, so the secret $NAME-vault was not created. If their" \
            "nodes had that secret, restore it. Otherwise, anyone who has a volume can read its" \
            "records: see 'Protect the vault' in the manual"
    fi
}

fetch "$nodes_path" statefulset
fetch "$nodes_path/scale" scale
present=$(sed -n '/"spec"/,/}/s/.*"replicas": *\([0-9]*\).*/\1/p' "$run/scale" | head -n 1)
had_tls=false
! grep -q '"/authorities"' "$run/statefulset" || had_tls=true
restart="first stop all nodes with 'kubectl delete statefulset $NAME', which keeps their volumes"
if [ "${present:-0}" -gt 1 ] && [ $had_tls != "$TLS" ]; then
    refuse "nodes with and without TLS cannot work together. To change tls.enabled, $restart"
fi
case $VAULT,$VAULT_SECRET in default, | passphrase,)
    [ -e $passphrase ] || [ -s "$run/scale" ] || create_passphrase
    ;;
esac
[ -z "$VAULT" ] || refuse_other_vault
labeled=$(list_claims "$removed_label")
for n in $labeled; do
    [ "$n" -gt "$REPLICAS" ] || label_claim "$n" null
done
if [ -n "$AUTHORITIES" ] && ! [ -e /authorities/ca.key ]; then
    [ $had_tls = false ] ||
        refuse "the secret $AUTHORITIES is missing: restore it. To use new CAs instead, $restart." \
            "If this is a new cluster, install it with a tool that runs Helm's hooks first"
    [ -s "$run/scale" ] || refuse_omitted_nodes
    sluice cert authority "$run" >&2
    create_secret "$AUTHORITIES" ca.pem ca.key clients-ca.pem clients-ca.key
    exit 0 # without CAs, no cluster exists yet
fi
if [ -s "$run/scale" ]; then
    (warn_of_unsafe_restart) || true
    [ "${present:-$REPLICAS}" != "$REPLICAS" ] || exit 0
    certificate user admin --account "$ACCOUNT"
else # the pods outlive a StatefulSet that was deleted with --cascade=orphan
    [ ! -e /authorities/ca.key ] || certificate user admin --account "$ACCOUNT"
    if ! state_of 1 >/dev/null; then
        refuse_omitted_nodes
        exit 0
    fi
    present=$(sed -n 's/^ *\([0-9][0-9]*\) .*/\1/p' "$run/nodes" | sort -n | tail -n 1)
fi

# If a scale-down failed before files/after.sh ran, the nodes that now return are still drained.
# An unresponsive cluster must not prevent a scale-up, which may be what repairs it.
for n in $(seq $((present + 1)) "$REPLICAS"); do
    timeout 10 sluice cluster status >"$run/cluster" 2>/dev/null || break
    ! grep -q "^- node $n is drain" "$run/cluster" || sluice node undrain "$n" >&2
done

leaving=
trap 'for n in $leaving; do sluice node undrain "$n" >&2 || true; done; exit 1' TERM
n=$present
while [ "$n" -gt "$REPLICAS" ]; do
    state=$(state_of "$n") || fail "the cluster is not responding, so no nodes were removed"
    if [ "$state" != unknown ]; then
        sluice node drain "$n" >&2
        leaving="$leaving $n"
    fi
    n=$((n - 1))
done
for n in $leaving; do
    last_status=
    until case $last_status in *"is drained"*) ;; *) false ;; esac; do
        sleep 1
        now=$(sluice cluster status 2>&1 | grep "^- node $n ") || continue
        [ "$now" = "$last_status" ] || log "$now"
        last_status=$now
    done
done
