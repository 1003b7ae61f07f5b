# Runs the code blocks of the manual's pages in $work. Source it instead of kafka.bash.
# shellcheck shell=bash
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

skip() { # REASON; only before anything has been started
    trap - EXIT
    rm -rf "$work"
    say "skipped: $*"
    exit 77
}
on_sluice || skip "the manual's examples use Sluice's commands"
export PATH=$build:$PATH AWS_EC2_METADATA_DISABLED=true
page= # the current page, relative to the manual
until_pause_s=0.5
cd "$work" || exit 1

# block LANGUAGE N: prints the page's Nth block of that language, with the test's ports in place of
# those of Kafka and the schema registry. Fails if there is no such block.
block() {
    awk -v fence="\`\`\`$1" -v wanted="$2" '
        /^```/ { inside = $0 == fence && ++n == wanted; next }
        inside { print }
        END { exit n < wanted }' "$repo/deploy/manual/$page" |
        sed "s/\b8081\b/$ports_base/; s/127.0.0.1:9092/${KAFKA_BOOTSTRAP_SERVERS%%,*}/"
}

# run_block N: runs the page's Nth shell block, as `exits 0` does.
run_block() { block sh "$1" >block.sh && exits 0 bash -e -o pipefail block.sh; }

# stop PID: kills a process of in_background, and waits for it.
stop() {
    kill -KILL "$1"
    wait "$1" 2>/dev/null || true
}
