#!/bin/bash
# Seeded random ACLs give the same decisions on Apache Kafka and on Sluice (U1), and kafka-acls.sh
# adds, lists and removes ACLs (U5). `sluice migrate acls` copies them.
# Usage: tests/registries kafka_acls [FIRST_SEED [LAST_SEED]]
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/migrate.bash"

first=${1:-1} last=${2:-${1:-60}}
login='org.apache.kafka.common.security.plain.PlainLoginModule required user_user="secret";'
apache_properties=(authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    super.users=User:ANONYMOUS sasl.enabled.mechanisms=PLAIN
    "listener.name.sasl.plain.sasl.jaas.config=$login")
must "Apache Kafka starts" apache_kafka_up
export APACHE_KAFKA=$KAFKA_BOOTSTRAP_SERVERS KAFKA_SERVER=sluice
must "Sluice starts" kafka_up_secure --set lanes=1
PYTHONPATH=$repo/tests/permissions:$PYTHONPATH
program $((30 + 2 * (last - first))) "$python" "$kafka_tests/acl_differential.py" "$first" "$last"

cat "$SLUICE_KEY" "$SLUICE_CERT" >"$work/keystore.pem"
printf '%s\n' security.protocol=SSL ssl.{trust,key}store.type=PEM \
    "ssl.truststore.location=$SLUICE_CA" "ssl.keystore.location=$work/keystore.pem" \
    >"$work/client.properties"
acls() { kafka_tool "$1" AclCommand --command-config "$work/client.properties" "${@:2}"; }
shop=(--allow-principal User:shop --topic orders --producer --idempotent --transactional-id t)

check "kafka-acls.sh adds ACLs" acls 0 --add "${shop[@]}" --consumer --group g
check "and lists them" acls 0 --list
check "all of them" [ "$(grep -c 'principal=User:shop' "$work/out")" = 8 ]
check "it removes the producer's" acls 0 --remove --force "${shop[@]}"
check "and lists the rest" acls 0 --list --principal User:shop
check "which only read" [ "$(grep -o 'operation=\w*' "$work/out" | xargs)" = \
    'operation=READ operation=READ' ]
check "it cannot make an administrator" acls 1 --add --allow-principal User:shop --cluster \
    --operation Alter
check "and prints what to do" says 'sluice policy attach'

source_acl() { KAFKA_BOOTSTRAP_SERVERS=$APACHE_KAFKA kafka_tool 0 AclCommand --add "$@"; }
migrate=(sluice migrate acls --source "$APACHE_KAFKA" --target "$KAFKA_BOOTSTRAP_SERVERS"
    --target-config "$work/client.properties")
must "Kafka has a producer" source_acl --allow-principal User:moved --topic a --producer \
    --idempotent --transactional-id t
must "a broker" source_acl --allow-principal User:broker --cluster --operation ClusterAction
must "and a token" source_acl --allow-principal User:broker --delegation-token t --operation All
check "a migration refuses some ACLs" exits 1 "${migrate[@]}"
check "with the remedy" says 'use --exclude'
check "which works" exits 0 "${migrate[@]}" --exclude '* User:broker *'
check "Sluice lists the producer's" acls 0 --list --principal User:moved
check "all of them" [ "$(grep -c 'principal=User:moved' "$work/out")" = 6 ]
kafka_check_nodes
