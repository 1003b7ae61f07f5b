# exactly_once.bash: kills nodes and an application that reads one topic and writes another in
# transactions. Source it instead of kafka.bash. The test defines start_application, which calls
# in_background.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

input=text output=counts
shown_on_failure=("$work/application.log")

# Also creates the topics, and sets the array $write_input to a command that writes KEY=VALUE lines.
start_server() {
    local topic
    must "Kafka is installed" kafka_java_ready
    must "the server starts" kafka_up
    for topic in "$input" "$output"; do
        must "$topic is created" kafka_tool 0 TopicCommand --create --topic "$topic" --partitions 2
    done
    write_input=(kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -t "$input" -K= -X enable.idempotence=true)
}

any_exited() { [ ! -e "/proc/$1" ] || [ ! -e "/proc/$2" ]; }

# Waits for 50 newly committed records. Fails if the application exits.
output_advances() {
    kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -C -E -q -t "$output" -o end -c 50 &>/dev/null &
    local reader=$!
    started_pids+=("$reader")
    until_ok 60 any_exited "$reader" "$background_pid" && ends_with 0 0 "$reader"
}

last_offsets() { # ISOLATION LEVEL
    read_topic "$output" -X "isolation.level=$1" -o -1 -f '%p %o\n' | sort
}

# Stops the application with SIGSTOP. Resumes it and fails unless its last records are uncommitted.
pause_in_transaction() {
    kill -STOP "$background_pid" || exit 1
    [ "$(last_offsets read_uncommitted)" = "$(last_offsets read_committed)" ] || return 0
    kill -CONT "$background_pid"
    return 1
}

# A resumed application commits first, so it needs time to send records of its next transaction.
kill_application() {
    local until_pause_s=0.5
    must "the application has uncommitted output" until_ok 30 pause_in_transaction
    kill -KILL "$background_pid"
    wait "$background_pid" 2>/dev/null || true
}

# Kills each node in turn, and the application while that node is down.
run_with_kills() {
    local n
    start_application
    must "the application commits" output_advances
    for n in 1 2 3; do
        if on_sluice; then
            must "shard $((n - 1)) is split" exits 0 "$sluice" shard split "$output" $((n - 1))
            must "node $n is killed" "$cluster" kill "$n" --dir "$dir"
            must "the application commits without it" output_advances
        fi
        kill_application
        start_application
        must "the application commits after a restart" output_advances
        ! on_sluice || must "node $n restarts" "$cluster" start "$n" --dir "$dir"
    done
}

read_with_kcat() { read_topic "$output" -K= "$@"; }
read_natively() { "$sluice" get "$output" --format json | jq -r '"\(.key)=\(.data)"'; }
is_exact() { "$1" | sort | diff <(sort "$work/expected") - >"$work/difference"; }

# A split can add a partition, to which the application then moves some keys.
is_ordered_in_partitions() {
    read_topic "$output" -f '%p %k %k=%s\n' | awk '
        NR == FNR { rank[$0] = NR; next }
        rank[$3] <= last[$1, $2] { print "out of order: " $0; exit 1 }
        { last[$1, $2] = rank[$3] }' "$work/expected" -
}

# check_output <LINES: the output has exactly these distinct lines KEY=VALUE, in order for each key.
check_output() {
    local all committed shown_on_failure=("$work/difference")
    cat >"$work/expected"
    committed=$(wc -l <"$work/expected")
    until_pause_s=1 check "all $committed results are exact" until_ok 30 is_exact read_with_kcat
    check "each key is in order" is_ordered_in_partitions
    ! on_sluice || check "a native reader gets the same results" is_exact read_natively
    all=$(read_with_kcat -X isolation.level=read_uncommitted | wc -l)
    check "$((all - committed)) other records were aborted" [ "$all" -gt "$committed" ]
    kafka_check_nodes
}

# Prints about 200 words per second. The long keys fill kcat's input buffer.
generate_words() {
    local word round=0
    while [ -e "$work/generating" ] && kill -0 $$ 2>/dev/null; do
        for word in {a..t}; do
            printf '%060d=%s\n' "$round" "$word"
        done
        round=$((round + 1))
        sleep 0.1
    done
}

# Calls run_with_kills while words are written to the input topic and to $work/words.
run_on_words() {
    touch "$work/generating"
    generate_words | tee "$work/words" | "${write_input[@]}" -E 2>"$work/writer.log" &
    local writer=$!
    started_pids+=("$writer")
    run_with_kills
    rm "$work/generating"
    must "all words are written" ends_with 0 30 "$writer"
}

count_words() { awk -F= '{ print $2 "=" ++count[$2] }' "$work/words"; }
