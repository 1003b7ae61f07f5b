#!/bin/bash
# Runs the producers and consumers of deploy/manual/clients/examples.md with that page's commands.
# Each consumer must read the records of all three producers.
. "$(dirname "${BASH_SOURCE[0]}")/manual.bash"
page=clients/examples.md

command -v go >/dev/null || skip "Go is not installed"
must "Kafka's Java client is installed" kafka_java_ready
must "franz-go is installed" exits 0 "$kafka_tests/install" franz
must "KafkaJS is installed" node_ready
must "three nodes start" kafka_up

mkdir lib produce consume
ln -s "$repo"/build-kafka/java/lib/{kafka-clients,slf4j-api}-*.jar lib
ln -s "$COMPAT_MODULES/node_modules" .
cp "$kafka_tests"/franz/go.{mod,sum} .
export PATH=${node%/*}:$PATH CGO_ENABLED=0 GOPROXY=off GOTMPDIR=$work
export JDK_JAVA_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC'
block java 1 >Produce.java
block java 2 >Consume.java
block go 1 >produce/main.go
block go 2 >consume/main.go
block js 1 >produce.mjs
block js 2 >consume.mjs

must "the stream is created" run_block 1
for n in 2 3 4; do
    line=$(block sh "$n" | sed -n 1p)
    must "$line" exits 0 bash -c "$line"
    check "its key is in the same partition" says "^stored at offset $((n - 2))$"
done
for n in 2 3 4; do
    line=$(block sh "$n" | sed -n 2p)
    # `go run` starts a child, so the consumer gets a process group that can be killed as a whole.
    in_background "consumer-$n.log" setsid bash -c "$line"
    started_pids+=("-$background_pid")
    shown_on_failure=("consumer-$n.log")
    check "$line" until_prints 30 3 grep -scxF "$(block text 1)" "consumer-$n.log"
done
kafka_check_nodes
