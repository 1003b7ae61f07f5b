#!/bin/bash
# Real clients whose user has too many connections retry until there is room.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the Python clients are installed" kafka_python_ready
must "the Java client is installed" kafka_java_ready
must "a node starts with TLS" kafka_up_secure --nodes 1 --set lanes=1 --set connections-max=20
must "a stream" exits 0 "$sluice" stream create orders
must "a user" exits 0 "$sluice" user create bob
must "a policy" "$sluice" policy set streams - <<'END'
{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "kinesis:*", "Resource": "*"}}
END
must "which the user has" exits 0 "$sluice" policy attach streams --user bob
must "an access key" exits 0 "$sluice" user key create bob
key=$(sed -n 's/.*AWS_ACCESS_KEY_ID=//p' "$work/out")
secret=$(sed -n 's/.*AWS_SECRET_ACCESS_KEY=//p' "$work/out")
options=("bootstrap.servers=$KAFKA_BOOTSTRAP_SERVERS" security.protocol=SASL_SSL
    sasl.mechanism=PLAIN)
librdkafka=("${options[@]}" "ssl.ca.location=$SLUICE_CA" "sasl.username=$key"
    "sasl.password=$secret")

in_background "$work/leak.log" "$python" -c '
import sys, time, confluent_kafka
options = dict(a.split("=", 1) for a in sys.argv[1:])
leaked = [confluent_kafka.Producer(options) for _ in range(25)]
for p in leaked:
    p.produce("orders", b"leak")
time.sleep(600)' "${librdkafka[@]}" enable.sparse.connections=false
leak=$background_pid
must "the user runs out of connections" until_ok 20 grep -q "bob has used up" "$dir/node-1/log"
check "the administrator connects" exits 0 "$sluice" stream create other

printf '%s\n' "${options[@]}" ssl.truststore.type=PEM "ssl.truststore.location=$SLUICE_CA" \
    "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
username=\"$key\" password=\"$secret\";" >"$work/java.properties"
in_background "$work/java.log" "${java[@]}" org.apache.kafka.tools.VerifiableProducer \
    --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic other --max-messages 1 \
    --producer.config "$work/java.properties"
check "Java's client is refused" until_ok 30 grep -q 'during authentication' "$work/java.log"
in_background "$work/librdkafka.log" "$python" -uc '
import sys, confluent_kafka
p = confluent_kafka.Producer(dict(a.split("=", 1) for a in sys.argv[1:]))
p.produce("other", b"x", on_delivery=lambda error, _: print(error or "stored"))
p.flush()' "${librdkafka[@]}" enable.idempotence=true
check "librdkafka is refused" until_ok 20 grep -q FAIL "$work/librdkafka.log"

kill "$leak"
check "Java's client has retried" until_ok 30 grep -q producer_send_success "$work/java.log"
check "librdkafka has retried" until_ok 30 grep -qx stored "$work/librdkafka.log"
kafka_check_nodes
