#!/bin/bash
# Follows deploy/manual/clients/clickhouse.md, with the ClickHouse server of Debian 12.
if [ -z "${own_network:-}" ]; then # this needs Debian's packages, unless it has run before
    "$(dirname "${BASH_SOURCE[0]}")/../kafka/install" clickhouse >/dev/null || exit 1
fi
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/manual.bash"
page=clients/clickhouse.md

root=$repo/build-kafka/clickhouse/root lib=lib/$(uname -m)-linux-gnu
unpacked=(env "PATH=$root/usr/bin:$root/usr/sbin" "LD_LIBRARY_PATH=$root/$lib:$root/usr/$lib")
sql() { "${unpacked[@]}" clickhouse-client -h 127.0.0.1 --port "$ports_base" --multiquery <<<"$1"; }

must "three nodes start" kafka_up
must "a port is free" free_ports
cat >clickhouse.xml <<END
<yandex>
  <listen_host>127.0.0.1</listen_host><tcp_port>$ports_base</tcp_port>
  <path>$work/clickhouse/</path><mark_cache_size>10000000</mark_cache_size>
  <logger><console>1</console><level>debug</level></logger>
  <profiles><default/></profiles><quotas><default/></quotas>
  <users><default>
    <password/><profile>default</profile><quota>default</quota>
    <networks><ip>127.0.0.1</ip></networks>
  </default></users>
</yandex>
END
in_background clickhouse.log "${unpacked[@]}" clickhouse-server --config-file="$work/clickhouse.xml"
shown_on_failure=(clickhouse.log)
must "the records are written" run_block 1
must "ClickHouse starts" until_ok 5 sql 'SELECT 1'
must "the tables are created" sql "$(block sql 1)"
until_pause_s=8 # ClickHouse inserts a batch every 7.5 s
must "the query has the page's result" until_prints 15 "$(block text 1)" sql "$(block sql 2)"
check "the group is listed" exits 0 sluice group describe clickhouse

must "a node is killed" exits 0 "$cluster" kill 2 --dir "$dir"
{
    sluice get orders
    seq -f '{"id": %g, "item": "water", "quantity": 1}' 4 103
} >again.json
must "the same orders and new ones are written" sluice put orders --key alice <again.json
check "each order counts once" \
    until_prints 20 "$(block text 1)"$'\n"water",100' sql "$(block sql 2)"
must "the node restarts" exits 0 "$cluster" start 2 --dir "$dir"
kafka_check_nodes
