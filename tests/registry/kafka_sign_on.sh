#!/bin/bash
# The Java client gets short-lived tokens from npm's oidc-provider, and reauthenticates under load.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "the Java client is installed" kafka_java_ready
must "three nodes start with TLS" kafka_up_secure
in_background "$work/issuer" python3 -B -u -c '
from oidc_provider import Provider
provider = Provider(service_token_s=8)
print(provider.issuer)
provider.process.wait()'
must "the provider starts" until_ok 30 grep -q '^http' "$work/issuer"
issuer=$(grep '^http' "$work/issuer")
must "it is registered" exits 0 "$sluice" provider create "$issuer" --client-id sluice
must "a role" exits 0 "$sluice" role create writer --provider "$issuer" --claim sub=service
must "its policy" exits 0 "$sluice" role attach writer AmazonKinesisFullAccess
must "a stream" exits 0 "$sluice" stream create orders
java+=("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=$issuer/token")

use_role() {
    local package=org.apache.kafka.common.security.oauthbearer
    cat >"$work/client.properties" <<END
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=$SLUICE_CA
sasl.mechanism=OAUTHBEARER
sasl.login.callback.handler.class=$package.OAuthBearerLoginCallbackHandler
sasl.oauthbearer.token.endpoint.url=$issuer/token
sasl.oauthbearer.client.credentials.client.id=service
sasl.oauthbearer.client.credentials.client.secret=service-secret
sasl.jaas.config=$package.OAuthBearerLoginModule required extension_role="$1";
END
}

has_renewed() {
    local node
    for node in ${ADMIN_ENDPOINTS//,/ }; do curl -s "http://${node#*://}/metrics"; done |
        awk '$1 == "sluice_kafka_reauthentications_total" { n += $2 } END { exit n < 3 }'
}

use_role writer
in_background "$work/producer.log" "${java[@]}" org.apache.kafka.tools.VerifiableProducer \
    --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic orders --throughput 50 \
    --command-config "$work/client.properties"
until_pause_s=1 check "a producer reauthenticates three times" until_ok 60 has_renewed
kill "$background_pid"
wait "$background_pid" || true
check "without a disconnection" exits 1 grep -i 'disconnect\|send_error' "$work/producer.log"
acknowledged=$(grep -c producer_send_success "$work/producer.log")
check "each record is stored once, in order" \
    cmp <(read_topic orders "${kcat_admin[@]}") <(seq 0 $((acknowledged - 1)))
use_role other
check "another role fails" kafka_tool 1 TopicCommand --list \
    --command-config "$work/client.properties"
check "with the node's message" says 'no role other trusts the token of service'
kafka_check_nodes
