#!/bin/bash
# Runs the guide to migrating from Kafka, with TLS and authentication on both sides.
. "$(dirname "${BASH_SOURCE[0]}")/migrate.bash"
page=clients/kafka-migration.md

# Prints the guide's properties for the current cluster and access key.
properties() {
    block properties 1 | sed "s|kafka.example.com:9093|$KAFKA_BOOTSTRAP_SERVERS|
        s|kafka-ca.pem|$SLUICE_CA|; s|USERNAME|$AWS_ACCESS_KEY_ID|
        s|PASSWORD|$AWS_SECRET_ACCESS_KEY|"
}

# with_line STATUS LINES TEXT: a dry run with more properties prints this text.
with_line() {
    { cat kafka.properties && echo "$2"; } >other.properties
    exits "$1" sluice migrate copy --source-config other.properties --dry-run && says "$3"
}

dir=$work/source must "the source starts" kafka_up_secure --nodes 1
seq 100 >numbers
must "it has a topic" exits 0 sluice stream create orders --distribution kafka
must "and a compacted one" exits 0 sluice stream create prices --cleanup compact
must "with records" exits 0 sluice put orders numbers
must "and a group" exits 0 sluice group reset billing --create --stream orders --offsets 0:40
must "and ACLs" "$python" - <<'PYTHON'
import os
from confluent_kafka.admin import AclBinding, AdminClient
env = os.environ
admin = AdminClient({"bootstrap.servers": env["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0,
    "enable.metrics.push": False, "security.protocol": "ssl", "ssl.ca.location": env["SLUICE_CA"],
    "ssl.certificate.location": env["SLUICE_CERT"], "ssl.key.location": env["SLUICE_KEY"]})
acls = [AclBinding("topic", f"t{i}", "prefixed", "User:shop", "*", "read", "allow")
        for i in range(1500)]
acls.append(AclBinding("group", "secret", "literal", "User:shop", "*", "all", "deny"))
acls.append(AclBinding("topic", "frozen", "literal", "User:*", "*", "delete", "deny"))
acls.append(AclBinding("topic", "*", "literal", "User:broker", "*", "all", "allow"))
[future.result() for future in admin.create_acls(acls).values()]
PYTHON
properties >kafka.properties
cat "$SLUICE_KEY" "$SLUICE_CERT" >client.PEM
openssl pkcs12 -export -in client.PEM -passout pass:secret -out client.PKCS12

must "the target starts" kafka_up_secure --nodes 1
block json 1 >policy.json
must "it has a user" exits 0 sluice user create mover
must "the policy is valid" exits 0 sluice policy set mover policy.json
must "the user has it" exits 0 sluice policy attach mover --user mover
must "and too small a quota" exits 0 sluice quota set --user mover --shards 1
as_admin=(env "SLUICE_CERT=$SLUICE_CERT" "SLUICE_KEY=$SLUICE_KEY")
must "and a key" exits 0 sluice user key create mover
AWS_ACCESS_KEY_ID=$(sed -n 's/.*AWS_ACCESS_KEY_ID=//p' out)
AWS_SECRET_ACCESS_KEY=$(sed -n 's/.*AWS_SECRET_ACCESS_KEY=//p' out)
unset SLUICE_CERT SLUICE_KEY
properties >sluice.properties

check "the dry run adds up the shards" with_line 1 '' 'need 2 more shards, but your quota leaves 1'
check "so does a first run" exits 1 sluice migrate copy --source-config kafka.properties --once
check "which changes nothing" says 'nothing was copied'
must "the quota is raised" exits 0 "${as_admin[@]}" sluice quota set --user mover --shards 2

check "an application's property" with_line 0 key.deserializer=org.example.Keys orders
for type in PEM PKCS12; do
    check "a keystore of the type $type" with_line 0 "security.protocol=SSL
        ssl.keystore.type=$type
        ssl.keystore.location=client.$type
        ssl.keystore.password=secret" orders
done
check "a misspelled property" with_line 1 security.protocl=SSL "no property 'security.protocl'"
check "a Java truststore" with_line 1 ssl.truststore.type=JKS keytool
check "a wrong password" with_line 1 \
    'sasl.jaas.config=ScramLoginModule required username=a password=b;' '[Aa]uthentication'

must "the dry run" run_block 1
in_background copy.log bash -c "exec $(block sh 2)"
shown_on_failure=(copy.log)
must "the copy catches up" until_ok 20 grep -q 'copied 100 records.*lag 0; 0 of' copy.log
must "the group moves" run_block 3
must "the copy is verified" run_block 4
check "with all records" says '^orders +100 +0 +equal'
must "the migration finishes" run_block 5
check "the group continues" exits 0 \
    kcat -b "$KAFKA_BOOTSTRAP_SERVERS" "${kcat_admin[@]}" -G billing -e orders
check "at its offset" [ "$(cat out)" = "$(seq 41 100)" ]

count_acls() { "${as_admin[@]}" sluice user describe "$1" | grep -cE "(ALLOW|DENY) User:$1 "; }
for user in shop broker; do
    must "the target has a user" exits 0 "${as_admin[@]}" sluice user create $user
done
check "a user who may not create ACLs" exits 1 bash -c "$(block sh 6)"
check "gets no ALLOW without its DENY" says 'no ALLOW was copied'
echo '{"Statement": {"Effect": "Allow", "Action": "iam:AttachUserPolicy", "Resource": "*"}}' >acls
must "a policy" exits 0 "${as_admin[@]}" sluice policy set acls acls
must "that permits it" exits 0 "${as_admin[@]}" sluice policy attach acls --user mover
check "a source without ACLs" exits 1 sluice migrate acls --dry-run --source-config sluice.properties
check "a dry run" exits 0 bash -c "$(block sh 6) --dry-run"
check "lists the ACLs" says '^not copied +DENY User:shop ALL from \* on GROUP LITERAL secret'
check "warns of one that binds administrators" says 'warning: DENY User:\* DELETE .* administrators'
check "and of no other" [ "$(grep -c warning: err)" = 1 ]
check "and copies none" [ "$(count_acls shop)" = 0 ]
check "an exclusion" exits 0 bash -c "$(block sh 6) --exclude '* User:broker *'"
check "copies the others" [ "$(count_acls shop) $(count_acls broker)" = "1501 0" ]
must "the command is repeated" run_block 6
check "and adds the rest" [ "$(count_acls shop) $(count_acls broker)" = "1501 1" ]
check "with the warning" says 'administrators cannot bypass'
must "a stream" exits 0 "${as_admin[@]}" sluice stream create frozen
check "which is true" exits 1 "${as_admin[@]}" sluice stream delete frozen
check "its advice" exits 0 "${as_admin[@]}" sluice user clear-acls '*'
check "helps" exits 0 "${as_admin[@]}" sluice stream delete frozen
kafka_check_nodes
