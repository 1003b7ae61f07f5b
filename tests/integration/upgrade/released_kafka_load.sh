#!/bin/bash
# Upgrades a release under load, and adds to that load: Kafka producers with every codec,
# consumer groups, a compacted topic that the release has split and compacted, a topic with
# compact,delete, a query and a delivery. All of them continue until the level has risen.
# released_transactions.bash adds transactions, and released clients that read them.
#
# Usage: released_kafka_load.sh [COMMIT LEVEL] (default: the last release)
release=${1:-last} old_level=${2:-18}
here=$(dirname "${BASH_SOURCE[0]}")
# These need the network, which the test does not have.
python=$("$here/../../kafka/install" python)/bin/python || exit
duckdb=$("$here/../../../client/query/library" "$here/../../../build-duckdb") || exit
cluster_options=(--workers 2 --set kafka=on)
RATE=${RATE:-400}
. "$here/released_transactions.bash"

old_cli() { exits 0 "$past/build/sluice" "$@"; }
new_cli() { exits 0 "$sluice" "$@"; }
describes() { "$sluice" -o json stream describe "$1" | jq -e "$2" >/dev/null; } # STREAM FILTER
count_events() { wc -l <"$work/acked/events"; }
has_events() { [ "$(count_events)" -ge "$1" ]; }
produces_more() { until_ok 60 has_events $(($(count_events) + 600)); }
compacts_again() {
    local last
    last=$("$sluice" -o json stream describe table | jq .compaction.last_pass)
    until_ok 60 describes table ".compaction | .records > 0 and .last_pass != $last"
}
feature_level() { "$sluice" -o json cluster status | jq .feature_level; }

create_with_release() {
    local eager=(--shards 2 --min-compaction-lag 0 --max-compaction-lag 1s)
    old_cli stream create events --shards 3 && old_cli stream columns events 'round BIGINT' &&
        old_cli stream create table --cleanup compact "${eager[@]}" &&
        old_cli stream create both --cleanup compact,delete "${eager[@]}" &&
        old_cli stream create copies &&
        old_cli connection create c --kind http --address "http://127.0.0.1:$ports_base/" &&
        old_cli delivery create d --from events --to http --every 1s --start oldest &&
        old_cli query create q --start oldest 'INSERT INTO copies SELECT round FROM events'
}

before_start() { export SLUICE_DUCKDB=$duckdb; }

before_upgrade() {
    brokers=$(sed -n 's/^kafka *= *//p' "$dir"/node-*/config | paste -sd ,)
    mkdir "$work/acked"
    touch "$work/acked/events" "$work/received"
    must "ports are free" free_ports
    python3 "$here/../jobs/many_jobs.py" "$ports_base" "$work/received" 2>"$work/http.log" &
    started_pids+=($!)
    disown # suppresses the shell's message when the process is killed
    must "the release creates the topics and jobs" create_with_release
    must "it creates the topics for transactions" create_ledger
    "$python" "$here/released_kafka_load.py" "$brokers" "$work/acked" 2>"$work/kafka.err" &
    clients=$!
    started_pids+=("$clients")
    must "Kafka's producers write" produces_more
    must "the release splits the compacted topic" old_cli shard split table 0
    must "it compacts the topic" compacts_again
    must "its delivery runs" until_ok 60 test -s "$work/received"
    must "its query runs" until_ok 60 has_results
}

while_down() {
    if [ "$old_level" = 14 ]; then
        check_refusal "$1"
    else
        check "a transaction commits without node $1" commits_elsewhere "$1"
    fi
    must "Kafka's producers write without node $1" produces_more
}

# ---- readers, which print "PARTITION OFFSET KEY VALUE" -------------------------------------------

read_kafka() {
    timeout 120 kcat -b "$brokers" -X security.protocol=ssl -X "ssl.ca.location=$SLUICE_CA" \
        -X "ssl.certificate.location=$SLUICE_CERT" -X "ssl.key.location=$SLUICE_KEY" \
        -C -q -e -t "$1" -f '%p %o %k %s\n'
}
read_native() {
    "$sluice" get "$1" --format json --kafka-offsets |
        jq -r '"\(.partition) \(.kafka_offset) \(.key) \(.data)"'
}
read_released() { # TOPIC, which must not be split
    "$past/build/sluice" get "$1" --format json | jq -r '"\(.shard) \(.offset) \(.key) \(.data)"'
}

newest_values() { sort -k 1,1n -k 2,2n "$1" | awk '{v[$3] = $0} END {for (k in v) print v[k]}'; }
reads_all() { "$1" "$2" >"$work/read" && same_lines "$work/read" "$work/acked/$2"; }
# Tombstones are kept for a day, so exactly the newest record of each key remains.
reads_live() {
    newest_values "$work/acked/$2" >"$work/live"
    "$1" "$2" >"$work/read" && same_lines "$work/read" "$work/live"
}
release_reads_newest() { # puts records that compaction must leave for a day
    new_cli stream update table --min-compaction-lag 24h --max-compaction-lag 48h &&
        "$past/build/sluice" put table --key newest <<<last 2>/dev/null &&
        old_cli get table && says '^last$'
}

has_results() { [ -n "$("$sluice" get copies --limit 1)" ]; }
list_rounds() { cut -d ' ' -f 4 "$work/acked/events" | jq .round | sort -n; }
has_each_result_once() { cmp -s <("$sluice" get copies | jq .round | sort -n) <(list_rounds); }
has_delivered_all() { cmp -s <(cut -d ' ' -f 2 "$work/received" | sort -nu) <(list_rounds); }

restores_policies() (
    echo 'correct horse battery staple' >"$work/passphrase"
    old_cli cluster backup "$work/backup" --passphrase-file "$work/passphrase" || exit
    free_ports
    single_start "$work/restored"
    trap 'kill "$single_pid"' EXIT
    unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
    until_ok 10 single_ready && until_prints 10 "$(current_level)" feature_level &&
        new_cli cluster restore "$work/backup" --passphrase-file "$work/passphrase" &&
        describes both .compaction_deferred && describes later '.compaction_deferred == null'
)

check_readers() {
    local reader
    for reader in read_kafka read_native read_released; do
        check "$reader has every event" reads_all $reader events
        if [ "$old_level" = 14 ]; then # that release's compact,delete does not compact
            check "$reader has every record of compact,delete" reads_all $reader both
        else
            check "$reader has the live keys of compact,delete" until_ok 60 reads_live $reader both
        fi
    done
    check "Kafka reads the compacted topic's live keys" until_ok 60 reads_live read_kafka table
    check "the native reader reads the same" until_ok 10 reads_live read_native table
    check "the released command still reads that topic to its end" release_reads_newest
    check "the query has written each result once" until_ok 60 has_each_result_once
    check "the delivery has delivered every event" until_ok 60 has_delivered_all
    check "the released command lists the groups" old_cli group list
    check "it describes the query" old_cli query describe q
}

check_deferred_compaction() {
    check "compact,delete is described" new_cli stream describe both
    check "with the command that starts compaction" says 'update both --cleanup compact,delete'
    must "a stream gets the policy afterwards" new_cli stream create later --cleanup compact,delete
    check "a backup by the released command keeps the state of both" restores_policies
    must "the policy is set again" new_cli stream update both --yes --cleanup compact,delete
    check "the topic is then compacted" until_ok 60 reads_live read_native both
}

check_long_name() {
    local name
    name=$(printf 'n%.0s' {1..249})
    must "a topic gets a name of 249 characters" new_cli stream create "$name" --distribution kafka
    check "the released command lists it" old_cli stream list
    check "with its whole name" says "^$name "
    check "it reports the usage" old_cli usage
    check "it survives a similar name" exits 1 "$past/build/sluice" stream describe "${name:122}"
}

after_upgrade() {
    must "the level rises" until_prints 30 "$(current_level)" feature_level
    must "another setting is changed" new_cli stream update both --config segment.ms=60000
    must "Kafka's producers write at the new level" produces_more
    must "a transaction commits, without another restart" commits 1 2
    must "the topic is compacted at the new level" compacts_again
    must "the producers still write" produces_more
    kill -TERM "$clients"
    check "no write has failed, and the groups have kept their offsets" ends_with 0 300 "$clients"
    cat "$work/kafka.err"
    check_readers
    if [ "$old_level" = 14 ]; then
        check_long_name
        check_deferred_compaction
    fi
    check_transaction_readers
}

. "$here/released_load.sh" "$release" "$old_level" # it restarts this script with these arguments
