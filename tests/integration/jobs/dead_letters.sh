#!/bin/bash
# Failed records of deliveries and queries reach a dead-letter stream whole, and can be replayed.
# Without one, a stuck delivery names the record, and `delivery skip` passes it.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../../stores/stores.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB
must "a node starts" cluster_up "$work/cluster" --nodes 1 --set tls=off
port=$(free_port)
/usr/bin/python3 "$stores/bulk.py" "$port" >"$work/bulk.log" 2>&1 &
started_pids+=($!)
SLUICE_SECRET='open sesame' "$sluice" connection create search --kind opensearch \
    --address "http://127.0.0.1:$port" --user me
for stream in orders small dead again rows; do "$sluice" stream create $stream --shards 1; done
"$sluice" stream columns orders 'id BIGINT'

holds() { tee "$work/seen" | jq -en "input | $1" >/dev/null 2>&1; }
job() { "$sluice" -o json "$1" describe "$2" | holds "$3"; } # NOUN NAME CONDITION
eventually() { until_ok 60 "$@" || { cat "$work/seen"; return 1; }; }
soon() { must "$1" eventually "${@:2}"; }
create() { "$sluice" delivery create "$1" --to "opensearch:$1" --every 1s "${@:2}"; }
refused() { ! "${@:2}" 2>"$work/error" && grep -q "$1" "$work/error"; } # MESSAGE COMMAND...

# The largest record: 1 MiB with its key.
head -c $((1048576 - 3)) /dev/urandom >"$work/large"
{ printf '\0\0\0\3\0\17\377\375big'; cat "$work/large"; } | "$sluice" produce orders --frames \
    >/dev/null
printf '%s\t%s\n' a '{"id": 1}' b 'not json' c '{"id": 2}' >"$work/lines"
for stream in orders small; do "$sluice" produce $stream --keyed <"$work/lines" >/dev/null; done

check "the dead-letter stream must exist" \
    refused 'no stream nowhere' create x --from orders --dead-letter nowhere
check "it is not the source" refused 'is the source of' create x --from orders --dead-letter orders
must "a delivery has dead letters" create kept --from orders --dead-letter dead
check "a loop through two jobs is refused" refused loop create x --from dead --dead-letter orders
must "a query has dead letters" "$sluice" query create copy --dead-letter dead \
    'INSERT INTO rows SELECT id FROM orders'
for name in skips rescued; do must "delivery $name has none" create $name --from small; done
"$sluice" stream create events --shards 1
"$sluice" stream columns events 'happened TIMESTAMPTZ'
event() { echo "{\"happened\": \"2020-01-01T$1:00Z\"}" | "$sluice" put events >/dev/null 2>&1; }
event 10:00
event 12:00
for engine in 1 2; do
    must "a query of engine $engine has windows" "$sluice" query create minutes$engine \
        --engine $engine --dead-letter dead --partitions 1 'INSERT INTO rows SELECT count(*) AS n
        FROM tumble(events, INTERVAL 1 MINUTE, time := happened, delay := INTERVAL 0 SECOND) GROUP BY window_end'
done

counts='.records_in == 4 and .records_processed == 2 and .records_failed == 2'
soon "the delivery passes the bad records" job delivery kept "$counts"
soon "and so does the query" job query copy "$counts"
for name in delivery:kept query:copy; do
    "$sluice" -o json dead-letter list dead --job $name >"$work/list"
    check "$name: the list has keys, sources and reasons" holds \
        'map(.partition_key) == ["big", "b"] and all(.stream == "orders" and .error_message > "")' \
        <"$work/list"
    check "$name: the largest record is whole" cmp "$work/large" \
        <("$sluice" dead-letter show dead "$(jq -r '.[0].sequence_number' "$work/list")" --job $name)
done
must "a replay succeeds" "$sluice" dead-letter replay dead --job delivery:kept --to again
check "with the original bytes" cmp <("$sluice" get again) <(cat "$work/large"; echo -e '\nnot json')
keys() { "$sluice" get again --format json | jq -s . | holds 'map(.key) == ["big", "b"]'; }
check "and keys" keys
for name in minutes{1,2}; do soon "$name: a window closes" job query $name '.records_out == 1'; done
event 10:00

bad=$("$sluice" get small --format json | jq -r 'select(.key == "b") | .sequence')
for name in skips rescued; do
    soon "delivery $name is stuck, and names the record" job delivery $name \
        ".state == \"stuck\" and (.reason | contains(\"$bad\")) and .records_behind == 3"
done
check "a delivery that is not stuck skips nothing" refused 'not stuck' "$sluice" delivery skip kept
must "the record is skipped" "$sluice" delivery skip skips
must "the other delivery gets dead letters" "$sluice" delivery update rescued --dead-letter dead
counts='.records_in == 3 and .records_processed == 2 and .state == "running"'
soon "the skip is counted" job delivery skips "$counts and .records_skipped == 1"
soon "the unfinished batch uses the dead letters" \
    job delivery rescued "$counts and .records_failed == 1"
logged() { "$sluice" delivery logs skips | grep -o 'sluice get .*' >"$work/seen"; }
soon "the log shows how to read the skipped record" logged
read -r -a arguments <"$work/seen"
check "and that works" [ "$("$sluice" "${arguments[@]:1}")" = 'not json' ]

for name in minutes{1,2}; do
    soon "$name: a late record is counted" \
        job query $name '.records_in == 3 and .records_processed == 2 and .records_late == 1'
done
check "in engine 1, its row is a dead letter" holds 'length == 1 and .[0].result > 0' \
    < <("$sluice" -o json dead-letter list dead --job query:minutes1)
check "that a replay of records leaves out" holds '.replayed == 0 and .left_out == 1' \
    < <("$sluice" -o json dead-letter replay dead --job query:minutes1 --to again)
check "engine 2 replays the record" holds '.replayed == 1 and .left_out == 0' \
    < <("$sluice" -o json dead-letter replay dead --job query:minutes2 --to again)
check "with its original bytes" \
    cmp <("$sluice" get again | tail -n 1) <("$sluice" get events | tail -n 1)

list=("$sluice" -o json dead-letter list dead --job delivery:rescued)
count_letters() { "${list[@]}" "$@" | jq length; }
seq -f 'not json %g' 999 | "$sluice" put small
check "1,000 dead letters are listed" until_prints 60 1000 count_letters
check "without a failure" exits 0 "${list[@]}"
echo 'not json' | "$sluice" put small
check "a higher limit lists more" until_prints 60 1001 count_letters --limit 2000
check "without one, the list fails" exits 1 "${list[@]}"
check "and advises that" says 'raise --limit'
check "a chosen limit is no failure" exits 0 "${list[@]}" --limit 5
finish
