# compare.bash: alternating rounds of Sluice and its peers, and their summary. Sourced, never run.
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"

fail() {
    echo "${0##*/}: $*" >&2
    exit 1
}

require_counts() { # NUMBER...
    local number
    for number in "$@"; do
        [[ $number =~ ^[1-9][0-9]{0,8}$ ]] || bench_usage "'$number' is not a positive number"
    done
}

# cpu_seconds PID...: prints the CPU time of running processes and of their finished children
cpu_seconds() {
    local pid
    for pid in "$@"; do
        sed 's/.*) //' "/proc/$pid/stat"
    done | awk -v hz="$(getconf CLK_TCK)" '{ n += $12 + $13 + $14 + $15 } END { print n / hz }'
}

# report TEST SYSTEM SECONDS CPU_SECONDS: prints and keeps one result. The times may be expressions.
report() {
    jq -cn --arg test "$1" --arg system "$2" "{\$test, \$system, round: $round, records: $records,
        per_second: ($records / ($3) | round),
        per_cpu_second: ($records / ([$4, 0.01] | max) | round)}" | tee -a "$work/results"
}

# alternate FUNCTION SYSTEM...: calls the function for each system in each round, in rotating order
alternate() {
    local systems=("${@:2}") system
    for ((round = 1; round <= rounds; round++)); do
        for system in "${systems[@]}"; do
            "$1" "$system"
        done
        systems=("${systems[@]:1}" "${systems[0]}")
    done
}

# summarize: prints medians and ranges, and the ratio of Sluice's median to each peer's
summarize() {
    echo
    jq -rs '
        def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
        def thousands: . / 1000 | round;
        def cells($own; f): (.[0].system == "sluice") as $is_own | map(f) |
            "\(median | thousands) (\(min | thousands)–\(max | thousands))",
            if $is_own then "" else ($own | map(f) | median) / median * 100 | round / 100 end;
        "| Test | System | 1,000 records/s | Ratio | 1,000 records per CPU second | Ratio |",
        "|---|---|--:|--:|--:|--:|",
        (map(select(.round > 0)) | group_by(.test)[] | map(select(.system == "sluice")) as $own |
            group_by(.system != "sluice", .system)[] |
            [.[0].test, .[0].system, cells($own; .per_second), cells($own; .per_cpu_second)] |
            "| \(join(" | ")) |")' "$work/results"
}
