#!/bin/bash
# Upgrades the second release under load, and turns Kafka's protocol on (K13). The clients of both
# releases and the Kinesis API then read what a Kafka client writes.
here=$(dirname "${BASH_SOURCE[0]}")
first_release=$("$here/released") || exit
brokers=()

run_kcat() {
    timeout 120 kcat -b "${brokers[0]}" -X security.protocol=ssl -X "ssl.ca.location=$SLUICE_CA" \
        -X "ssl.certificate.location=$SLUICE_CERT" -X "ssl.key.location=$SLUICE_KEY" "$@"
}
lists_all_brokers() { [ "$(run_kcat -L -J -m 2 2>/dev/null | jq '.brokers | length')" = 3 ]; }
refuses_clients() { ! run_kcat -L -m 2 >/dev/null 2>&1; }
old_cli() { "$past/build/sluice" "$@" >/dev/null 2>&1; }

write_before_upgrade() {
    old_cli stream create topic && old_cli put topic --key old <<<first &&
        old_cli shard split topic 0
}

while_down() { # NODE
    local listen
    listen=$(sed -n 's/^listen *= *//p' "$dir/node-$1/config")
    brokers+=("${listen%:*}:$((${listen##*:} + 4))")
    echo "kafka = ${brokers[-1]}" >>"$dir/node-$1/config"
    [ "$1" != 3 ] ||
        check "Kafka clients are refused until the last node is upgraded" refuses_clients
}

produce() { run_kcat -P -t topic -p 0 -X enable.idempotence=true -H trace=1 -H trace "$@"; }
write_with_kafka() {
    printf 'text:a\n\x80binary:b\ntombstone:\n' | produce -K : -Z &&
        seq -f 'keyless record %g' 1000 | produce -z lz4
}

# expected NULL_KEY: prints the key and data of each record that the Kafka client wrote.
expected() {
    printf 'text a\n%.32s b\ntombstone \n' "$(printf '\x80binary' | md5sum)"
    seq -f "$1 keyless record %g" 1000
}

release_reads() { # TREE COMMAND...
    exits 0 "$1/build/sluice" "${@:2}" topic --from trim-horizon --limit 1004 --format json &&
        diff <(echo old first && expected /w==) \
            <(jq -r '"\(.key // .key_base64) \(.data)"' "$work/out")
}

kinesis() { # OPERATION JSON
    curl -sS --fail-with-body --max-time 60 --aws-sigv4 "aws:amz:$AWS_DEFAULT_REGION:kinesis" \
        --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H "X-Amz-Target: Kinesis_20131202.$1" \
        -H 'Content-Type: application/x-amz-json-1.1' -d "$2" "$KINESIS_ENDPOINT/"
}
kinesis_reads() {
    local iterator
    iterator=$(kinesis GetShardIterator '{"StreamName":"topic","ShardId":"shardId-000000000001",
        "ShardIteratorType":"TRIM_HORIZON"}')
    kinesis GetRecords "$iterator" | jq -r '.Records[] |
        (if .PartitionKey == .SequenceNumber then "numbered" else .PartitionKey end) as $key |
        "\($key) \(.Data | @base64d)"' | diff <(expected numbered) -
}

kafka_reads() {
    run_kcat -C -q -e -t topic -p 0 -c 2 -f '%o %k %s [%h]\n' |
        diff <(printf '0 old first []\n1 text a [trace=1,trace=NULL]\n') -
}

before_upgrade() { must "the release writes to a stream and splits it" write_before_upgrade; }

after_upgrade() {
    must "all nodes serve Kafka clients" until_ok 30 lists_all_brokers
    must "a Kafka client writes headers, null keys and null values" write_with_kafka
    check "it reads the release's record, followed by its own" kafka_reads
    check "the Kinesis API reads them" kinesis_reads
    local release name
    for release in "$first_release" "$past"; do
        name=$(basename "$release" | cut -c1-7)
        check "$name fetches them" release_reads "$release" get
        must "$name registers a consumer" \
            exits 0 "$release/build/sluice" consumer register topic "$name"
        check "$name receives them by push" release_reads "$release" tail --consumer "$name"
    done
}

. "$here/released_load.sh" 3964c01c581d4096f7a36f3dfe18a21c45473ee7
