# Second container of a node's pod: renews the pod's certificates daily, and the node reloads them.
# The node's /run/sluice is /node here, so that the CAs' keys never pass through it.
. /scripts/lib.sh

if [ "${1:-}" = once ]; then
    # The other pods would reject a certificate from new CAs.
    [ "$(digest_authorities)" = "$(cat /node/authorities.sha256)" ] ||
        fail "the secret with the CAs is missing or has other keys than when this pod started"
    node_certificates
    for file in "$run"/*.key "$run"/*.pem; do
        cp "$file" /node/renewed
        mv /node/renewed "/node/${file##*/}"
    done
    log "renewed the certificates"
    exit 0
fi

# This loop must outlast a failure, because a pod is not ready while one of its containers is down.
while :; do
    sleep 86400 &
    wait
    sh "$0" once || log "cannot renew the certificates; the next attempt is in a day"
done
