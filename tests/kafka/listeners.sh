#!/bin/bash
# Real clients use several listeners of three nodes, each with its own addresses and protocol.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

# Node N's port on a listener is that listener's prefix, followed by N.
declare -A prefix
listeners=
for name in SCRAM KEYS SSL; do
    must "free ports" free_ports
    prefix[$name]=${ports_base%0}
    listeners+="${listeners:+,}$name://127.0.0.1:${prefix[$name]}{N}"
done
must "the Python clients are installed" kafka_python_ready
must "three nodes start" kafka_up_secure --set "kafka-listeners=$listeners" \
    --set "kafka-advertised-listeners=SCRAM://localhost:${prefix[SCRAM]}{N}" \
    --set kafka-listener-security=SCRAM:SASL_PLAINTEXT,KEYS:SASL_SSL

# use LISTENER PROTOCOL [MECHANISM]: sets $client to a kcat with the administrator's credentials.
use() {
    client=(timeout 120 kcat -b "127.0.0.1:${prefix[$1]}1" -X "security.protocol=$2"
        -X "ssl.ca.location=$SLUICE_CA" -X "ssl.certificate.location=$SLUICE_CERT"
        -X "ssl.key.location=$SLUICE_KEY")
    [ $# = 2 ] || client+=(-X "sasl.mechanism=$3" -X "sasl.username=$AWS_ACCESS_KEY_ID"
        -X "sasl.password=$AWS_SECRET_ACCESS_KEY")
}
brokers() { "${client[@]}" -L -J 2>/dev/null | jq -r '[.brokers[].name] | sort | join(" ")'; }
# round_trip TEXT: writes to each partition, and so to each broker.
round_trip() {
    local partition
    for partition in 0 1 2; do
        "${client[@]}" -P -t orders -p "$partition" <<<"$1" || return 1
    done
    [ "$("${client[@]}" -C -t orders -e -q 2>/dev/null | grep -cx "$1")" -ge 3 ]
}
logged() { grep -qs "$1" "$dir"/node-*/log; }
refused() { ! "${client[@]}" -L -m 1 >"$work/out" 2>"$work/err" && logged "$1"; }
list_matches() { grep -q -- "$1" <<<"$("$sluice" node list 2>&1)"; }
# handshake OPTION...: connects with OpenSSL's client.
handshake() {
    timeout 60 openssl s_client -connect "127.0.0.1:${prefix[SSL]}1" -CAfile "$SLUICE_CA" "$@" \
        </dev/null >"$work/out" 2>&1
}
no_handshake() { ! handshake "$@" && grep -q alert "$work/out"; }

must "a stream" exits 0 "$sluice" stream create orders --shards 3 --limits off
scram=localhost:${prefix[SCRAM]}
check "the table has the listeners" list_matches "^2 .*,SCRAM://${scram}2,KEYS://"
check "JSON has them" [ "$("$sluice" -o json node list | jq -c '.[0].kafka_listeners[0]')" = \
    "{\"name\":\"SCRAM\",\"security\":\"SASL_PLAINTEXT\",\"address\":\"${scram}1\"}" ]

use SCRAM sasl_plaintext SCRAM-SHA-512
check "a listener names its own addresses" [ "$(brokers)" = "${scram}1 ${scram}2 ${scram}3" ]
check "SCRAM without TLS" round_trip scram
use SCRAM sasl_plaintext PLAIN
check "PLAIN without TLS is refused" until_ok 10 refused 'listener=SCRAM .*mechanism is not supp'
use SCRAM plaintext
check "and so is no SASL" until_ok 10 refused 'listener=SCRAM .*access key is required'
use KEYS sasl_ssl PLAIN
check "PLAIN with SASL_SSL" round_trip keys
use KEYS ssl
check "a certificate is not enough there" until_ok 10 refused 'listener=KEYS .*key is required'
use SSL ssl
check "a certificate with SSL" round_trip certificate
use SSL sasl_ssl SCRAM-SHA-256
check "SASL is refused there" until_ok 10 refused 'listener=SSL .*mechanism is not supported'

check "TLS 1.2" handshake -tls1_2
check "has no session ticket, which would skip the certificate" exits 1 grep -q 'session ticket' \
    <<<"$(cat "$work/out")"
check "needs an AEAD cipher" no_handshake -tls1_2 -cipher 'ECDHE:!AESGCM:!CHACHA20'
check "TLS 1.1 is refused" no_handshake -tls1_1 -cipher 'ALL:@SECLEVEL=0'
check "the Python clients" timeout 300 "$python" "$kafka_tests/listeners.py" "${scram}1" \
    "127.0.0.1:${prefix[SSL]}1"

must "node 3 is killed" exits 0 "$cluster" kill 3 --dir "$dir"
use SCRAM sasl_plaintext SCRAM-SHA-256
check "it is no longer listed" until_prints 20 "${scram}1 ${scram}2" brokers
check "the others serve its partitions" round_trip survivors

sed -i '/^kafka-advertised/d; s/SCRAM:[^,]*,//; s/KEYS:SASL_SSL/KEYS:SSL/' "$dir/node-3/config"
must "node 3 starts with other listeners" exits 0 "$cluster" start 3 --dir "$dir"
check "clients still work" round_trip mismatch
check "the missing one is reported" until_ok 10 list_matches "node 3 has no Kafka listener SCRAM"
check "and the other protocol" list_matches "KEYS uses SASL_SSL on node 1, but SSL on node 3"
check "the log has it" until_ok 20 logged 'lacks a Kafka listener.*listener=SCRAM peer=3'
kafka_check_nodes
