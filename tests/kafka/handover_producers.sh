#!/bin/bash
# Producers with default settings write through a handover between two sites that have what the
# production checklist asks for: TLS, users for the application, the workers and Prometheus, and no
# automatic creation of topics. The standby first has wrong settings, which its check must find.
here=$(dirname "${BASH_SOURCE[0]}")
"$here/install" python >/dev/null && "$here/install" java >/dev/null || exit 1
network=own
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

export PATH=$build:$PATH AWS_EC2_METADATA_DISABLED=true
cd "$work" || exit 1
mkdir store
echo 'correct horse battery staple' >passphrase.txt
backup=("file://$work/store/production" --passphrase-file passphrase.txt)

start_site() { # NAME PORT [OPTION...]
    dir=$work/$1
    kafka_up_secure --port "$2" --set lanes=1 --set kafka-auto-create=false \
        --set "store-directory=$work/store" "${@:3}"
}

create_user() { # NAME ACTIONS RESOURCE
    jq -n --argjson actions "$2" --arg resource "$3" '{Version: "2012-10-17",
        Statement: {Effect: "Allow", Action: $actions, Resource: $resource}}' >policy.json
    exits 0 sluice user create "$1" && exits 0 sluice policy set "$1" policy.json &&
        exits 0 sluice policy attach "$1" --user "$1"
}

create_site_users() {
    create_user worker '"sluice:RunJobs"' '*' && create_user prometheus '"sluice:GetMetrics"' '*' &&
        exits 0 sluice user key create prometheus
}

check_standby() { exits "$1" sluice cluster restore "${backup[@]}" --dry-run --max-age 5m; }

must "the clients are installed" kafka_python_ready
must "and Java's" kafka_java_ready
must "the first site starts" start_site east 16000 --set 'private-endpoints=inside=127.0.1.{N}:4568'
must "with its users" create_site_users
must "the backup starts" exits 0 sluice store set "${backup[@]}" --backup-interval 10s
for stream in java librdkafka put_record put_records native; do
    must "stream $stream is created" \
        exits 0 sluice stream create $stream --distribution kafka --shards 3
done
must "the application has a user" create_user shop \
    '["kinesis:Put*", "kinesis:Get*", "kinesis:DescribeStream*", "kinesis:ListShards"]' \
    'arn:aws:kinesis:us-east-1:000000000000:stream/*'
must "and a key" exits 0 sluice user key create shop
cp out shop.env
must "the backup has them" exits 0 sluice store point

mkdir west
cp -r east/certs west/ # both sites have the same CAs
must "the standby starts" start_site west 16100 --set region=us-west-2
must "with its own users" create_site_users
check "its check fails" check_standby 1
check "for its region" says "region is 'us-west-2' instead of 'us-east-1'"
check "and a missing endpoint" says "private-endpoints is '' instead of 'inside'"
must "it stops" exits 0 "$cluster" down --dir "$dir"
must "and restarts as advised" \
    start_site west 16100 --set region=us-east-1 --set 'private-endpoints=inside=127.0.2.{N}:4568'
must "its check passes" until_ok 10 check_standby 0
check "and lists the key that will be lost" says "user prometheus is replaced"
must "it has an administrator of its own" create_user local '"*"' '*'
must "with a certificate" exits 0 sluice cert user west/certs local
check "who cannot restore" exits 1 env SLUICE_CERT=west/certs/user-local.pem \
    SLUICE_KEY=west/certs/user-local.key sluice cluster restore "${backup[@]}"
check "because the backup lacks that user" says 'would lock you out'

program 120 "$python" "$kafka_tests/handover_producers.py" "${backup[0]}" "${java[@]}"
kafka_check_nodes
