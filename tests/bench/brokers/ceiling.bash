# ceiling.bash: the limits of tests/bench/ceiling for TLS and encryption at rest, as a row of the
# comparison. Sourced by tests/bench/peers.

ceiling_up() { :; }

# Puts are limited by the CPUs or by the disk, whichever is slower.
ceiling_turn() {
    sync
    "$repo/tests/bench/ceiling" --dir "$dir" | jq -Rc --argjson round "$round" '
        select(contains("TLS")) | [scan("([0-9]+) MB/s")[] | tonumber] as $limits |
        if startswith("| read") then ["read", 1024]
        else ["put-one", 1024], ["put-twelve", 1024], ["put-small", 100] end |
        {row: "ceiling", version: "tests/bench/ceiling", synced: true, $round, test: .[0],
         records_per_s: (($limits | min) * 1e6 / .[1] | round), mb_per_s: ($limits | min),
         limits_mb_per_s: $limits}' | tee -a "$work/lines"
}
