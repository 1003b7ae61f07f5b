#!/bin/bash
# Readers that do not apply delete records (empty data) pass them on or count them, and continue
# with the next record. accounting.sh checks this for the destinations of deliveries.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "a node starts" cluster_up "$work/cluster" --nodes 1 --workers 0 --set tls=off
mkdir "$work/files"
"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' \
    --file-directory "$work/files" >"$work/worker.log" 2>&1 &
started_pids+=($!)

# A function that appends each event to the file of its path, and transforms nothing.
port=$(free_port)
/usr/bin/python3 - "$port" "$work" >"$work/function.log" 2>&1 <<'END' &
import json, mock_http, sys
class Function(mock_http.Handler):
    protocol_version = "HTTP/1.0"
    def do_POST(self):
        event = self.body
        with open(sys.argv[2] + self.path + ".events", "ab") as events:
            events.write(event + b"\n")
        records = [r | {"result": "Ok"} for r in json.loads(event).get("records", [])]
        self.respond(200, json.dumps({"records": records}), {"Content-Length": None})
mock_http.Server(Function, sys.argv[1]).serve_forever()
END
started_pids+=($!)

run() { must "sluice $1 $2" exits 0 "$sluice" "$@"; }
run stream create changes
run put changes --key a <(echo '{"n":1}')
run put changes --delete <(echo a)
run put changes --key b <(echo '{"n":2}')
for name in all filtered; do
    run connection create $name --kind http --address "http://127.0.0.1:$port/$name"
    run function create $name --http $name
done
run mapping create all --from changes --function all --start oldest
run mapping create filtered --from changes --function filtered --start oldest \
    --filter '{"data": {"n": [1, 2]}}'
run connection create same --kind http --address "http://127.0.0.1:$port/same"
run connection create files --kind files --address out
run delivery create sorted --from changes --every 1s --transform same --partition n=.n \
    --to 'files:!{partitionKeyFromQuery:n}/' --error-prefix 'failed/!{firehose:error-output-type}/'

# prints EXPECTED FILTER COMMAND...: succeeds if jq makes EXPECTED of all the command's output
prints() { [ "$("${@:3}" 2>/dev/null | jq -sc "$2")" = "$1" ]; }
get_records() {
    /usr/bin/python3 -c '
import boto3, json, os
kinesis = boto3.client("kinesis", endpoint_url=os.environ["KINESIS_ENDPOINT"])
start = kinesis.get_shard_iterator(
    StreamName="changes", ShardId="shardId-000000000000", ShardIteratorType="TRIM_HORIZON")
for r in kinesis.get_records(ShardIterator=start["ShardIterator"])["Records"]:
    print(json.dumps({"key": r["PartitionKey"], "data": r["Data"].decode()}))'
}
error_lines() { cat "$work"/files/*/out/failed/*/*; }
all='[["a",false],["a",true],["b",false]]'
kinds='map([.key // .partitionKey, .data == ""])'
counts='.[0] | [.records_processed, .records_dropped, .records_failed]'

check "the Kinesis API returns it" prints "$all" "$kinds" get_records
check "the console shows it" prints "$all" ".[0].records | sort_by(.offset) | $kinds" \
    curl -sH 'X-Sluice: 1' "$ADMIN_ENDPOINTS/api/records" -d '{"stream": "changes"}'
check "a function gets it" until_ok 30 \
    prints "$all" "[.[].Records[].kinesis] | $kinds" cat "$work/all.events"
check "a filter on data counts it" until_ok 30 \
    prints '[2,1,0]' "$counts" "$sluice" -o json mapping describe filtered
check "a transformation passes it on, and a partition query fails on it" until_ok 30 \
    prints '[2,0,1]' "$counts" "$sluice" -o json delivery describe sorted
check "its error line has its key" prints '[["a",""]]' 'map([.partitionKey, .rawData])' error_lines
finish
