#!/bin/bash
# A topic with a name of 249 characters, in a group, the CLI, the Kinesis API and both restores.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test needs Sluice's other APIs"
    exit 77
fi
topic=$(printf 'n%.0s' {1..249})
url=file://$work/store/salvaged
mkdir "$work/store"
echo 'correct horse battery staple' >"$work/passphrase"

has_record() { [ "$(read_topic "$topic")" = hello ]; }
# kinesis OPERATION BODY FILTER. Debian's boto3 is too old for StreamARN.
kinesis() {
    curl -fsS "$KINESIS_ENDPOINT" --aws-sigv4 aws:amz:us-east-1:kinesis --user test:test \
        -H "X-Amz-Target: Kinesis_20131202.$1" \
        -H 'Content-Type: application/x-amz-json-1.1' -d "$2" | jq -r "$3"
}
read_by_arn() {
    local arn stream shard iterator
    arn=$(kinesis ListStreams '{}' '.StreamSummaries[0].StreamARN')
    stream="\"StreamARN\": \"${arn%short}$topic\""
    shard=$(kinesis DescribeStream "{$stream}" '.StreamDescription.Shards[0].ShardId')
    iterator=$(kinesis GetShardIterator \
        "{$stream, \"ShardId\": \"$shard\", \"ShardIteratorType\": \"TRIM_HORIZON\"}" .ShardIterator)
    kinesis GetRecords "{\"ShardIterator\": \"$iterator\"}" '.Records[].Data | @base64d'
}

must "the cluster starts" kafka_up
must "a stream is created" exits 0 "$sluice" stream create short --shards 1
must "kcat creates the topic" kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -t "$topic" <<<hello
check "a group reads it" exits 0 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -G g -e -q \
    -X auto.offset.reset=earliest "$topic"
check "its offset is described" exits 0 "$sluice" group describe g
check "with the whole name" says "$topic"
check "the CLI lists the topic" exits 0 "$sluice" stream list
check "with the whole name" says "$topic"
check "the CLI reads it" exits 0 "$sluice" get "$topic"
check "and prints the record" says hello
check "an application cannot read it" exits 1 timeout 60 "$sluice" consume app "$topic"
check "and gets the reason" says "up to 128 characters"
check "Kinesis does not list it" [ "$(kinesis ListStreams '{}' '.StreamNames[]')" = short ]
check "but reads it by its ARN" [ "$(read_by_arn)" = hello ]
must "a backup is written" exits 0 "$sluice" cluster backup "$work/backup" \
    --passphrase-file "$work/passphrase"
kafka_check_nodes
"$cluster" down --dir "$dir" >/dev/null

must "a node is salvaged" exits 0 "$sluiced" --salvage "$url" --data "$dir/node-1/data" \
    --passphrase-file "$work/passphrase" --store-directory "$work/store"
dir=$work/from-store
must "a new cluster starts" kafka_up --nodes 1 --set "store-directory=$work/store"
must "it is restored" exits 0 "$sluice" cluster restore "$url" --passphrase-file "$work/passphrase"
check "the record is there" until_ok 20 has_record

dir=$work/from-file
must "another one starts" kafka_up --nodes 1
must "the file is restored" exits 0 "$sluice" cluster restore "$work/backup" \
    --passphrase-file "$work/passphrase"
check "the topic is there" exits 0 "$sluice" stream describe "$topic"
kafka_check_nodes
