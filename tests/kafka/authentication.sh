#!/bin/bash
# Real clients authenticate with SASL and certificates, and lose access when it is revoked.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the Python clients are installed" kafka_python_ready
must "three nodes start with TLS" kafka_up_secure
certs=$(dirname "$SLUICE_CA")
kcat=(timeout 120 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -X "ssl.ca.location=$SLUICE_CA")

# use_key MECHANISM SECRET, use_certificate NAME: set $client to a kcat with these credentials.
use_key() {
    client=("${kcat[@]}" -X security.protocol=sasl_ssl -X "sasl.mechanism=$1"
        -X "sasl.username=$key" -X "sasl.password=$2")
}
use_certificate() {
    client=("${kcat[@]}" -X security.protocol=ssl -X "ssl.certificate.location=$certs/$1.pem"
        -X "ssl.key.location=$certs/$1.key")
}
round_trip() {
    "${client[@]}" -P -t orders <<<"$1" && [ "$("${client[@]}" -C -t orders -o -1 -c 1)" = "$1" ]
}
audited() { grep -qs "$1" "$dir"/node-*/data/audit/*.log; }
# refused PATTERN: the client gets no metadata, and the audit log has the reason.
refused() { ! "${client[@]}" -L -m 1 >"$work/out" 2>"$work/err" && audited "$1"; }

must "a stream" exits 0 "$sluice" stream create orders
must "a user" exits 0 "$sluice" user create ann
must "a policy" "$sluice" policy set orders - <<'END'
{"Version": "2012-10-17", "Statement": {
    "Effect": "Allow", "Action": ["kinesis:PutRecords", "kinesis:GetRecords"],
    "Resource": "arn:aws:kinesis:*:*:stream/orders",
    "Condition": {"Bool": {"aws:SecureTransport": "true"},
                  "IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}}}
END
must "which the user has" exits 0 "$sluice" policy attach orders --user ann
must "an access key" exits 0 "$sluice" user key create ann
key=$(sed -n 's/.*AWS_ACCESS_KEY_ID=//p' "$work/out")
secret=$(sed -n 's/.*AWS_SECRET_ACCESS_KEY=//p' "$work/out")
use_key PLAIN "$secret"
must "all nodes accept it" until_ok 10 lists_brokers 3 "${client[@]:5}"

for mechanism in PLAIN SCRAM-SHA-256 SCRAM-SHA-512; do
    use_key "$mechanism" "$secret"
    check "kcat with $mechanism" round_trip "$mechanism"
done
check "the Python clients with each mechanism" env "AWS_ACCESS_KEY_ID=$key" \
    "AWS_SECRET_ACCESS_KEY=$secret" timeout 300 "$python" "$kafka_tests/authentication.py"
check "have written their records" [ "$("${client[@]}" -C -t orders -e -q | grep -c python)" = 9 ]
check "another topic is denied" exits 1 "${client[@]}" -C -t other -e
check "with Kafka's error" says 'Topic authorization failed'
check "and an audit event" until_ok 10 audited 'denied.*stream/other'

use_key PLAIN "x$secret"
check "a wrong PLAIN password" until_ok 10 refused 'the secret does not belong'
use_key SCRAM-SHA-512 "x$secret"
check "a wrong SCRAM password" until_ok 10 refused 'the SCRAM proof does not match'
use_certificate node-1
check "a node's certificate" until_ok 10 refused "a user's certificate, is required"
must "a certificate without a user" exits 0 "$sluice" cert user "$certs" ghost
use_certificate user-ghost
check "is refused" until_ok 10 refused 'user ghost .* does not exist'

must "a user's certificate" exits 0 "$sluice" cert user "$certs" ann
use_certificate user-ann
check "kcat with it" round_trip certificate
# The readers run without timeout(1), which would leave them running when the test kills it.
in_background "$work/certificate.log" "${client[@]:2}" -C -t orders -u -E
use_key SCRAM-SHA-256 "$secret"
in_background "$work/key.log" "${client[@]:2}" -C -t orders -u -E
for reader in certificate key; do
    must "a reader with the $reader" until_ok 20 grep -qx certificate "$work/$reader.log"
done
must "the key is disabled" exits 0 "$sluice" user key disable ann "$key"
check "which ends its reader" until_ok 20 grep -q 'Authentication failed' "$work/key.log"
must "the certificate is revoked" exits 0 "$sluice" cert revoke "$certs" "$certs/user-ann.pem"
check "which ends its reader" until_ok 20 grep -q 'certificate revoked' "$work/certificate.log"
check "no log has the secret" exits 1 grep -qF "$secret" "$dir"/node-*/{log,data/audit/*.log}
kafka_check_nodes
