# stream_tables.bash: runs the applications of stream_tables.py. Source it; do not run it.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

if ! on_sluice; then
    echo "this test needs Sluice's CLI to speed up compaction"
    exit 77
fi
declare -A changelog=([faust]=faust-table-changelog [quix]=changelog__quix--quix--default)
until_pause_s=0.5
table='table: {"a": "2", "d": "1"}'

frameworks_ready() { python=$("$kafka_tests/install" frameworks)/bin/python; }
send() { printf 'key:%s\n' "${@:2}" | kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -K : -t "$1"; }
has_shown_or_ended() { grep -q 'table: {' "$1" || ! kill -0 "$background_pid" 2>/dev/null; }
# has_offsets FRAMEWORK OFFSETS: these are the changelog's records.
has_offsets() { [ "$(read_topic "${changelog[$1]}" -f '%o ')" = "$2" ]; }

# has_committed FRAMEWORK OFFSET: no event before the offset will be processed again.
has_committed() {
    "$python" - "$1" "$2" <<'END'
import os, sys
from confluent_kafka import Consumer, TopicPartition
servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
group = Consumer({"bootstrap.servers": servers, "group.id": sys.argv[1]})
sys.exit(group.committed([TopicPartition(sys.argv[1], 0)], 30)[0].offset != int(sys.argv[2]))
END
}

# run_application FRAMEWORK RUN OFFSET EVENT...: starts without local state, sends the events, and
# stops at their end. Faust clears its queues after a recovery, so it can miss an earlier event.
run_application() {
    local log=$work/$1-$2.log
    in_background "$log" "$python" "$kafka_tests/stream_tables.py" "$1" "$work/$1-$2"
    until_ok 60 grep -q started "$log" && send "$1" "${@:4}" &&
        until_ok 60 has_shown_or_ended "$log"
    if [ "$(grep -o 'table: {.*' "$log")" != "$table" ] || ! until_ok 60 has_committed "$1" "$3"; then
        tail -n 20 "$log"
        return 1
    fi
    kill "$background_pid"
    wait "$background_pid" || true
}

# Builds both tables, and speeds up their compaction. Older nodes notice that only together with a
# change of retention.
build_tables() {
    local name
    for name in faust quix; do
        must "$name: the events' stream is created" exits 0 "$sluice" stream create $name --shards 1
        must "$name: the table is built" run_application $name first 8 'set a 1' 'set b 1' \
            'set c 1' 'set a 2' 'delete b' 'set d 1' 'delete c' show
        must "$name: the changelog has every change" has_offsets $name '0 1 2 3 4 5 6 '
        must "$name: compaction is sped up" exits 0 "$sluice" stream update "${changelog[$name]}" \
            --min-compaction-lag 0s --tombstone-retention 1s --retention 2d
    done
}
