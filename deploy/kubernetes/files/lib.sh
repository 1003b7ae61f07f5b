# Shared functions, sourced by the pods' scripts. The CA secret is mounted at /authorities, and
# /run/sluice is the pod's private in-memory directory.
set -eu
umask 077
trap 'exit 143' TERM # process 1 ignores signals that have no handler
run=/run/sluice
passphrase=/chart-passphrase/passphrase # of the secret $NAME-vault, if that exists
account=/var/run/secrets/kubernetes.io/serviceaccount

log() { printf '%s\n' "$*" >&2; }
fail() { log "$@"; exit 1; }
refuse() { log "$@"; exit 78; } # a Job does not retry after this status

# api METHOD PATH [FILE]: calls the Kubernetes API and prints the response. Fails unless the HTTP
# status is 2xx. Stores the status in $run/status.
api() {
    type=json
    [ "$1" != PATCH ] || type=merge-patch+json
    curl -sS -o "$run/answer" -w '%{http_code}' --retry 5 --cacert "$account/ca.crt" \
        -H "Authorization: Bearer $(cat "$account/token")" \
        -H "Content-Type: application/$type" -X "$1" ${3:+--data-binary "@$3"} \
        "https://kubernetes.default.svc$2" >"$run/status" || return 1
    case $(cat "$run/status") in
    2??) cat "$run/answer" ;;
    *) return 1 ;;
    esac
}

# create_secret NAME FILE...: creates a secret from files in $run. An existing secret is kept.
create_secret() {
    name=$1
    shift
    {
        printf '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "%s", ' "$name"
        # Argo CD would prune an object that has this label and is not in the chart.
        printf '"annotations": {"argocd.argoproj.io/sync-options": "Prune=false,Delete=false", '
        printf '"argocd.argoproj.io/compare-options": "IgnoreExtraneous"}, '
        printf '"labels": {"app.kubernetes.io/instance": "%s"}}, "data": {' "$RELEASE"
        comma=
        for file; do
            printf '%s"%s": "%s"' "$comma" "$file" "$(base64 -w 0 "$run/$file")"
            comma=', '
        done
        printf '}}'
    } >"$run/secret.json"
    if ! api POST "/api/v1/namespaces/$NAMESPACE/secrets" "$run/secret.json" >/dev/null &&
        [ "$(cat "$run/status")" != 409 ]; then
        log "cannot create the secret $name: $(cat "$run/answer")"
        return 1
    fi
    rm -f "$run/secret.json"
}

# Volumes outlive their nodes. A claim has this label if its node is no longer in the cluster.
removed_label=sluice/removed
claims_path=/api/v1/namespaces/$NAMESPACE/persistentvolumeclaims

# list_claims SELECTOR: prints the numbers of the nodes whose volume claims match, in order.
list_claims() {
    api GET "$claims_path?pretty=true&labelSelector=$1" >"$run/claims" ||
        fail "cannot list the volume claims: $(cat "$run/answer")"
    for pod in $(sed -n "s/^ *\"name\": \"data-$NAME-\([0-9]*\)\",$/\1/p" "$run/claims"); do
        echo $((pod + 1))
    done | sort -nu
}

# label_claim NODE JSON: sets that label of the node's claim. The value null removes it.
label_claim() {
    printf '{"metadata": {"labels": {"%s": %s}}}' "$removed_label" "$2" >"$run/label.json"
    api PATCH "$claims_path/data-$NAME-$(($1 - 1))" "$run/label.json" >/dev/null ||
        fail "cannot label the volume claim of node $1: $(cat "$run/answer")"
}

# certificate KIND ARGUMENT...: runs `sluice cert KIND` and leaves the certificate in $run, without
# the CAs' private keys.
certificate() {
    [ "$TLS" = true ] || return 0
    kind=$1
    shift
    for file in ca.pem ca.key clients-ca.pem clients-ca.key; do
        [ -e "/authorities/$file" ] ||
            fail "the secret with the CAs does not exist yet, or lacks $file: check the tls values"
    done
    rm -rf "$run/authorities"
    mkdir "$run/authorities"
    cat /authorities/ca.pem >"$run/authorities/ca.pem"
    cat /authorities/clients-ca.pem >"$run/authorities/clients-ca.pem"
    cat /authorities/ca.key >"$run/authorities/ca.key"
    cat /authorities/clients-ca.key >"$run/authorities/clients-ca.key"
    sluice cert "$kind" "$run/authorities" "$@" >/dev/null
    rm "$run/authorities/ca.key" "$run/authorities/clients-ca.key"
    mv "$run/authorities"/* "$run/"
}

# Creates the certificates of a node's pod: the node's, and the administrator's for `kubectl exec`.
node_certificates() {
    kafka=$(kafka_address)
    certificate node $((${POD_NAME##*-} + 1)) "$POD_NAME.$HEADLESS,$HOSTS${kafka:+,${kafka%:*}}"
    certificate user admin --account "$ACCOUNT"
}

digest_authorities() { cat /authorities/ca.key /authorities/clients-ca.key | sha256sum; }

# Waits until the cluster responds, and leaves its status in $run/cluster. Logs each new error.
await_cluster() {
    last_error=
    until error=$(sluice cluster status 2>&1 >"$run/cluster"); do
        [ "$error" = "$last_error" ] || log "waiting for the cluster: $error"
        last_error=$error
        sleep 1
    done
}

# state_of NODE [TIMEOUT_S]: prints the node's state, or "unknown" if the cluster does not list it.
# Fails if the cluster does not respond in time.
state_of() {
    timeout "${2:-10}" sluice node list >"$run/nodes" 2>/dev/null || return 1
    found=unknown
    while read -r node state _; do
        [ "$node" != "$1" ] || found=$state
    done <"$run/nodes"
    echo "$found"
}

# Prints this pod's address for Kafka clients, if the chart's values specify one.
kafka_address() { printf '%s\n' "${KAFKA_ADVERTISE:-}" | sed "s/{pod}/${POD_NAME##*-}/g"; }

# Writes the zone of this pod's machine to $run/zone. Without a zone, the file is empty.
save_zone() {
    : >"$run/zone"
    [ -n "$ZONE_LABEL" ] || return 0
    if ! api GET "/api/v1/nodes/$KUBERNETES_NODE?pretty=true" >"$run/labels"; then
        log "cannot read the zone label of $KUBERNETES_NODE: $(cat "$run/answer")"
        exit 1
    fi
    sed -n "s|^ *\"$ZONE_LABEL\": \"\([^\"]*\)\".*|\1|p" "$run/labels" | head -n 1 >"$run/zone"
}
