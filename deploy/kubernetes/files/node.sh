# Starts the node. The first nodes form the cluster; the others join it.
. /scripts/lib.sh
number=$((${POD_NAME##*-} + 1))
cluster=
n=1
while [ "$n" -le "$FOUNDERS" ]; do
    cluster=$cluster,$n=${POD_NAME%-*}-$((n - 1)).$HEADLESS:4570
    n=$((n + 1))
done
if [ "$number" -gt "$FOUNDERS" ]; then
    cluster=$cluster,$number=$POD_NAME.$HEADLESS:4570
    export SLUICE_JOIN=true
fi
zone=$(cat "$run/zone") || zone=
export SLUICE_NODE_ID="$number" SLUICE_CLUSTER="${cluster#,}" SLUICE_ZONE="$zone"
if [ "$TLS" = true ]; then
    export SLUICE_TLS_CERT="$run/node-$number.pem" SLUICE_TLS_KEY="$run/node-$number.key"
    export SLUICE_TLS_CA="$run/ca.pem" SLUICE_TLS_CLIENTS_CA="$run/clients-ca.pem"
fi
# in_config SETTING: succeeds if the user's configuration file has it. A variable would override it.
in_config() { grep -Eqs "^[[:space:]]*$1[[:space:]]*=" "${SLUICE_CONFIG:-/dev/null}"; }
if [ -e $passphrase ] && [ -z "${SLUICE_VAULT_SECRET:-}" ] && ! in_config vault; then
    export SLUICE_VAULT="${SLUICE_VAULT:-passphrase-if-new}"
    case $SLUICE_VAULT in passphrase*) export SLUICE_VAULT_SECRET=$passphrase ;; esac
fi
if [ -e "$run/administrator" ] && ! in_config administrator; then
    export SLUICE_ADMINISTRATOR="${SLUICE_ADMINISTRATOR:-$run/administrator}"
fi
if [ -n "${SLUICE_KAFKA:-}" ]; then
    kafka=$(kafka_address)
    export SLUICE_KAFKA_ADVERTISE="${kafka:-$POD_NAME.$HEADLESS:9092}"
fi
# [::] also accepts IPv4, but it cannot be the default, because some kernels have no IPv6.
case ${POD_IPS:-} in *:*)
    for name in SLUICE_LISTEN SLUICE_KINESIS SLUICE_ADMIN ${SLUICE_KAFKA:+SLUICE_KAFKA}; do
        export "$name=$(printenv "$name" | sed 's/^0\.0\.0\.0:/[::]:/')"
    done
    ;;
esac
exec sluiced
