#!/bin/bash
# Checks that real nodes and a real worker with a continuous query export every metric and label
# that the alert rules and the dashboard use.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || { say "FAIL: DuckDB's library cannot be had"; exit 1; }
export SLUICE_DUCKDB
must "two nodes and a worker start" cluster_up "$work/cluster" --nodes 2 --workers 1 --set limits=off --set kafka=on
must "a quota is set" exits 0 "$sluice" quota set --default accounts --shards 100
must "a stream is made" exits 0 "$sluice" stream create orders
must "and one for results" exits 0 "$sluice" stream create large --mode on-demand
must "its records have columns" exits 0 "$sluice" stream columns orders 'n BIGINT'
must "a continuous query reads it" exits 0 "$sluice" query create large --memory 256 'INSERT INTO large SELECT n FROM orders WHERE n > 10'
must "records come" exits 0 "$sluice" put orders <(seq -f '{"n": %g}' 100)
has_results() { [ "$("$sluice" get large | wc -l)" -eq 90 ]; }
must "results, too" until_ok 30 has_results
kcat=(kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -q -X security.protocol=ssl -X "ssl.ca.location=$SLUICE_CA"
    -X "ssl.key.location=$SLUICE_KEY" -X "ssl.certificate.location=$SLUICE_CERT")
must "a Kafka group reads them" exits 0 timeout 120 "${kcat[@]}" -e \
    -X auto.offset.reset=earliest -G readers large
mkfifo "$work/unfinished"
exec {unfinished}<>"$work/unfinished" # kcat would commit at the end of its input
"${kcat[@]}" -P -t orders -X transactional.id=open \
    -X transaction.timeout.ms=600000 <"$work/unfinished" >"$work/kcat.log" 2>&1 &
started_pids+=("$!")
seq -f '{"n": %g}' 1000 >&"$unfinished"
curl -s -o "$work/error" --aws-sigv4 "aws:amz:$AWS_DEFAULT_REGION:kinesis" --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H 'Content-Type: application/x-amz-json-1.1' \
    -H 'X-Amz-Target: Kinesis_20131202.DescribeStreamSummary' -d '{"StreamName":"nowhere"}' "$KINESIS_ENDPOINT"
check "a call of the Kinesis API fails, which is counted" grep -q ResourceNotFoundException "$work/error"

metrics() {
    local url worker
    worker=$(sed -n 's/^metrics *= *//p' "$work/cluster/node-1/worker.conf")
    for url in ${ADMIN_ENDPOINTS//,/ } "http://$worker"; do
        curl -s --fail --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "$url/metrics" || return 1
    done >"$work/metrics"
}
compared() { metrics && python3 "$repo/tests/stores/monitoring.py" "$work/metrics" "$repo/deploy/monitoring/"sluice.* >"$work/compared"; }
check "all that is named is told" until_ok 20 compared
cat "$work/compared"
