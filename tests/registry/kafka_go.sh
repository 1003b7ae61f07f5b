#!/bin/bash
# kafka-go's own test suite, against one node. Only those in kafka/kafka_go.expected may fail.
# Usage: tests/registry/kafka_go.sh [PATTERN OF TESTS]
installed=$("$(dirname "${BASH_SOURCE[0]}")/../kafka/install" kafka-go) || exit 1
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"
if [ -z "${own_network:-}" ]; then
    say "skipped: the suite deletes topics at localhost:9092, so it needs a network namespace"
    trap - EXIT
    rm -rf "$work"
    exit 77
fi
pattern=${1:-^Test}

# start_node KAFKA_PORT NATIVE_PORT [OPTION...]: a cluster of one node.
start_node() {
    in_background "$work/$1.log" "$sluiced" --node-id 1 --lanes 1 --data "$work/$1" \
        --listen "127.0.0.1:$2" --kinesis "127.0.0.1:$(($2 + 1))" \
        --admin "127.0.0.1:$(($2 + 2))" --kafka "127.0.0.1:$1" --kafka-advertise "localhost:$1" \
        "${@:3}"
    until_ok 30 curl -sf -o /dev/null "http://127.0.0.1:$(($2 + 2))/health/ready"
}
must "the node starts" start_node 9092 7000
must "another one requires SASL" start_node 9093 7010 --auth on
KAFKA_BOOTSTRAP_SERVERS=localhost:9092

# run_package DIRECTORY NAME. The module's own CI also skips nettest, which fails on Kafka.
run_package() {
    (cd "$installed/src/$1" && KAFKA_VERSION=4.0.0 KAFKA_SKIP_NETTEST=1 "$installed/$2.test" \
        -test.v -test.run "$pattern" -test.parallel 8 -test.timeout 15m 2>&1) |
        tee "$work/$2.log" >>"$work/suite.log" || true
    check "the tests of $2 run to their end" grep -qxE 'PASS|FAIL' "$work/$2.log"
}
# The only other package that connects is sasl, which needs SCRAM users.
run_package . kafka-go
run_package compress compress
run_package topics topics

# Prints the tests with this result, without those whose subtests have it.
tests_with() {
    sed -nE "s/^ *--- $1: ([^ ]+) .*/\1/p" "$work/suite.log" | awk '
        { seen[$0]; name = $0; while (sub("/[^/]*$", "", name)) parent[name] }
        END { for (name in seen) if (!(name in parent)) print name }' | sort
}
sed -E '/^(#|$)/d' "$kafka_tests/kafka_go.expected" | sort >"$work/expected"
tests_with FAIL | comm -23 - <(tr -d '?' <"$work/expected" | sort) >"$work/unexpected"
tests_with PASS | comm -12 - "$work/expected" >"$work/outdated"
say "$(tests_with PASS | wc -l) tests passed, and $(tests_with FAIL | wc -l) failed"
check "no other test fails" diff /dev/null "$work/unexpected"
check "no listed test passes" diff /dev/null "$work/outdated"
check "the node still serves clients" lists_brokers 1
