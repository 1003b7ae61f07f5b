#!/bin/bash
# Runs the README's program and every command of the manual's page of everyday tasks, on the default
# ports of `sluice dev`, and then on five nodes.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/manual.bash"
[ -n "${own_network:-}" ] || skip "the default ports need a network namespace"

must "the Python clients are installed" kafka_python_ready
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB HOME=$work KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:9092
unset XDG_CONFIG_HOME "${!AWS_@}"
export AWS_EC2_METADATA_DISABLED=true
ports_base=8081 # `block` replaces no port

blocks=0
# next_task HEADING: runs the page's next shell block.
next_task() { must "$1" run_block $((++blocks)); }
prints() { { "${@:2}" 2>&1 || true; } | grep -E -- "$1" >/dev/null; } # PATTERN COMMAND...
lag() { sluice -o json group lag billing | jq 'map(.behind.records) | add'; }
partitions() { kcat -b 127.0.0.1:9092 -L -J -t orders | jq '.topics[0].partitions | length'; }
is_followed() { echo '{"id": 3, "price": 1}' | sluice put orders && grep -q '"id": 3' tail.log; }

in_background dev.log sluice dev
dev=$background_pid
must "Sluice is ready" until_ok 30 grep -qs 'is ready' dev.log

page=../../README.md
block python 1 >readme.py
check "the README's program runs" exits 0 "$python" readme.py
check "and reads its record" says "^b'hello'$"

page=start/tasks.md
next_task "create"
next_task "list"
check "the stream is listed" says '^clicks '
next_task "produce"
check "the file is one record" [ "$(sluice get orders --format json | wc -l)" = 2 ]
next_task "read"
check "with its key and header" says $'^alice\tsource=web\t.*250'
block sh $((++blocks)) >tail.sh
in_background tail.log bash -c "exec $(cat tail.sh)"
check "tail follows the stream" until_ok 20 is_followed
stop "$background_pid"
next_task "find"
check "the key's record" says '"price": 250'
must "a group has read the topic" exits 0 sluice group reset billing --stream orders --create \
    --start latest
next_task "replay"
before=$(lag)
check "all records are pending" [ "$before" = "$(sluice get orders --format json | wc -l)" ]
next_task "shift"
check "some are skipped" [ "$(lag)" -lt "$before" ]
next_task "lag"
check "the group is listed" says '^billing '
next_task "delete a group"
check "it is deleted" [ "$(sluice group list | grep -c '^billing ')" = 0 ]
next_task "partitions"
check "Kafka's clients see six" until_prints 10 6 partitions
next_task "retention"
check "the setting has changed" says 'retention.ms.*2592000000'
next_task "hot shards"
next_task "a view"
check "its status has the time" until_ok 30 prints '^complete ' sluice query describe revenue
next_task "dead letters"
check "the record arrives" until_ok 30 prints query:large sluice dead-letter list failed
next_task "copy"
check "the copy has the key and header" \
    prints $'^alice\tsource=web\t' sluice get clicks --show-key --show-headers
next_task "delete"
check "the stream is deleted" [ "$(sluice stream list | grep -c '^clicks ')" = 0 ]
check "but not one that a job reads" exits 1 sluice stream delete orders
mkdir -p .config/sluice
block ini 1 >.config/sluice/profiles
next_task "profiles"
check "the profile's cluster replies" says '^orders '
kill "$dev"
wait "$dev"

must "five nodes start" cluster_up "$dir" --nodes 5 --workers 0 --set tls=off
must "with a stream" exits 0 sluice stream create orders --shards 20
must "and become healthy" exits 0 sluice cluster check --wait 1m
next_task "health"
next_task "the rate of copies"
for node in 4 5; do
    must "node $node is lost" exits 0 "$cluster" kill "$node" --dir "$dir"
done
must "shards stop" until_ok 30 prints 'cluster recover 4 5' sluice cluster check
next_task "recover"
check "every shard accepts records" exits 0 bash -c 'seq 1000 | sluice put orders'
check "the page has no further commands" [ -z "$(block sh $((blocks + 1)))" ]

# shellcheck disable=SC2013 # the names have no spaces
for test in $(grep -oE '[a-z]+/[a-z_]+\.sh' "$repo/deploy/manual/clients/tested.md"); do
    check "the table of tools names an existing test, $test" [ -x "$repo/tests/$test" ]
done
