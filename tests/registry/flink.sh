#!/bin/bash
# tests/registries flink: runs deploy/flink/orders.sql on a real Flink, with polling and with
# fan-out, as a user with only the permissions in policy.json. Each existing and new record is
# counted once, in its window. Takes about three minutes.
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"

installed=$repo/build-flink
if ! cat "$repo"/deploy/flink/{install,pom.xml} | cmp -s - "$installed/.installed"; then
    rm -rf "$installed"
    must "Flink is installed" "$repo/deploy/flink/install" "$installed"
    cat "$repo"/deploy/flink/{install,pom.xml} >"$installed/.installed"
fi
bin=$installed/bin
must "three nodes start" cluster_up "$work/cluster" --nodes 3

# put_orders NUMBER: puts at most 100 orders per second.
put_orders() {
    local i regions=(us eu eu)
    for ((i = 0; i < $1; i++)); do
        printf '{"id": %s, "region": "%s", "price": 0.5}\n' "$i" "${regions[i % 3]}"
        sleep 0.01
    done | "$sluice" put orders 2>/dev/null
}
must "a stream of orders" exits 0 "$sluice" stream create orders --shards 4
must "orders that are older than Flink" put_orders 1500

# Flink keeps its default configuration, except for ports, directories and the CA certificate.
must "free ports" free_ports
export FLINK_CONF_DIR=$work/conf FLINK_LOG_DIR=$work/log FLINK_PID_DIR=$work/pids
cp -r "$installed/conf" "$FLINK_CONF_DIR"
mkdir "$FLINK_LOG_DIR" "$FLINK_PID_DIR" "$work/tmp"
keytool -importcert -noprompt -alias sluice -file "$SLUICE_CA" -keystore "$work/trust.p12" -storepass changeit 2>/dev/null
sed -i "s/port: 6123$/port: $ports_base/" "$FLINK_CONF_DIR/config.yaml"
cat >>"$FLINK_CONF_DIR/config.yaml" <<END
rest.port: $((ports_base + 1))
io.tmp.dirs: $work/tmp
env.java.opts.taskmanager: -Djavax.net.ssl.trustStore=$work/trust.p12 -Djavax.net.ssl.trustStorePassword=changeit
END
flink_api() { curl -sf "http://127.0.0.1:$((ports_base + 1))/$1"; }
has_slots() { flink_api overview | jq -e '."slots-available" == 8' >/dev/null; }
must "a user for Flink" exits 0 "$sluice" user create flink
must "with a policy" exits 0 "$sluice" policy set flink "$repo/deploy/flink/policy.json"
must "that counts for it" exits 0 "$sluice" policy attach flink --user flink
must "and an access key" exits 0 "$sluice" user key create flink
set -a
. "$work/out"
set +a
must "Flink starts" exits 0 "$bin/start-cluster.sh"
mapfile -t -O "${#started_pids[@]}" started_pids < <(cat "$FLINK_PID_DIR"/*.pid)
must "it is ready" until_ok 60 has_slots

# submit RESULTS [OPTION]: submits the example with this cluster's address. Results go to the stream
# RESULTS, and OPTION is added to the source.
submit() {
    sed -e "s|http://127.0.0.1:4567|$AWS_ENDPOINT_URL_KINESIS|" -e "s|'stream' = 'regions'|'stream' = '$1'|" -e "s|'scan.shard-assigner'|${2:-}&|" "$repo/deploy/flink/orders.sql" >"$work/$1.sql"
    exits 0 "$sluice" stream create "$1" --shards 1 && exits 0 "$bin/sql-client.sh" -hist "$work/history" -f "$work/$1.sql" && says 'Job ID'
}
must "a job that polls" submit regions
must "a job that is pushed to" submit regions-pushed "'scan.stream.recordpublisher' = 'EFO', 'scan.stream.efo.consumername' = 'flink', "

# Checks that both jobs have read the given number of orders. The connector reads child shards
# concurrently with their parents, so a lagging job would undercount.
have_read() {
    local job source
    for job in $(flink_api jobs | jq -r '.jobs[].id'); do
        source=$(flink_api "jobs/$job" | jq -r '.vertices[0].id')
        flink_api "jobs/$job/vertices/$source/subtasks/metrics?get=Source__orders%5B1%5D.numRecordsOut&agg=sum" | jq -e --argjson wanted "$1" '.[0].sum >= $wanted' >/dev/null || return 1
    done
}
must "both have read the older orders" until_ok 60 have_read 1500
is_pushed_to() { "$sluice" consumer list orders | grep -q flink; }
check "one is pushed to" until_ok 30 is_pushed_to
put_orders 1500 &
new_orders=$!
sleep 3
check "a shard is split meanwhile" exits 0 "$sluice" shard split orders 1
must "orders that are newer than Flink" wait "$new_orders"

# The expected windows, computed from the stream's timestamps. Flink emits a window once every shard
# has a record 20 seconds after the window's end.
"$sluice" get orders --format json |
    jq -cs 'map({since: (.time_ms / 10000 | floor * 10), order: (.data | fromjson)}) | group_by([.since, .order.region])[]
        | {since: .[0].since | todate, region: .[0].order.region, orders: length, total: (map(.order.price) | add)}' >"$work/expected"
check "three windows or more have orders" [ "$(wc -l <"$work/expected")" -ge 6 ]
sleep 31
must "orders that close the last window" put_orders 100
counted() { "$sluice" get "$1" | jq -c . >"$work/counted" && same_lines "$work/expected" "$work/counted" >"$work/difference"; }
for results in regions regions-pushed; do
    check "$results: each order is counted once" until_ok 30 counted "$results" || cat "$work/difference"
done

cancel_jobs() {
    local job
    for job in $(flink_api jobs | jq -r '.jobs[].id'); do
        curl -sf -X PATCH "http://127.0.0.1:$((ports_base + 1))/jobs/$job?mode=cancel" >/dev/null || return 1
    done
}
is_pushed_to_no_more() { ! is_pushed_to; }
must "the jobs are cancelled" cancel_jobs
check "the consumer is gone with its job" until_ok 30 is_pushed_to_no_more
