#!/bin/bash
# confluent-kafka's transactional producers and groups run through the loss of their coordinators.
# With the argument "java", Java's producers do so too; see tests/registry/kafka_recovery.sh.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

java=()
must "the clients are installed" kafka_python_ready
[ "${1:-}" != java ] || must "Kafka is installed" kafka_java_ready
must "five nodes start" kafka_up --nodes 5 --set controller-nodes=5 --set lanes=1
RECOVERY_JAVA=$(printf '%s\n' "${java[@]}") program 120 "$python" "$kafka_tests/recovery.py"
check "no node has crashed" bash -c '! grep -qi "assertion failed" "$1"/node-*/log' sh "$dir"
