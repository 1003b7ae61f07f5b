#!/bin/bash
# The Java client authenticates with each SASL mechanism and with a certificate, using the files of
# `sluice cert` as they are.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "the Java client is installed" kafka_java_ready
must "a node starts with TLS" kafka_up_secure --nodes 1
must "a stream" exits 0 "$sluice" stream create orders

# describe_topic STATUS PROPERTY...
describe_topic() {
    printf '%s\n' ssl.truststore.type=PEM "ssl.truststore.location=$SLUICE_CA" "${@:2}" \
        >"$work/client.properties"
    exits "$1" "${java[@]}" org.apache.kafka.tools.TopicCommand --describe --topic orders \
        --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --command-config "$work/client.properties"
}

# with_sasl STATUS MECHANISM MODULE SECRET
with_sasl() {
    local login="username=\"$AWS_ACCESS_KEY_ID\" password=\"$4\""
    describe_topic "$1" security.protocol=SASL_SSL "sasl.mechanism=$2" \
        "sasl.jaas.config=org.apache.kafka.common.security.$3LoginModule required $login;"
}

check "PLAIN" with_sasl 0 PLAIN plain.Plain "$AWS_SECRET_ACCESS_KEY"
check "SCRAM-SHA-256" with_sasl 0 SCRAM-SHA-256 scram.Scram "$AWS_SECRET_ACCESS_KEY"
check "SCRAM-SHA-512" with_sasl 0 SCRAM-SHA-512 scram.Scram "$AWS_SECRET_ACCESS_KEY"
check "a wrong secret fails" with_sasl 1 SCRAM-SHA-512 scram.Scram wrong
check "with the node's message" says 'the username must be the ID of an enabled access key'
cat "$SLUICE_KEY" "$SLUICE_CERT" >"$work/keystore.pem"
check "a certificate" describe_topic 0 security.protocol=SSL ssl.keystore.type=PEM \
    "ssl.keystore.location=$work/keystore.pem"
kafka_check_nodes
