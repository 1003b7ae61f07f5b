#!/bin/bash
# Replays public bug reports against other servers of Kafka's protocol. Each test cites its report.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the Python clients are installed" kafka_python_ready
if on_sluice; then
    must "three nodes start with TLS" kafka_up_secure
else
    must "the server starts" kafka_up
    export AWS_ACCESS_KEY_ID=user AWS_SECRET_ACCESS_KEY=secret
fi
PYTHONPATH=$repo/tests/permissions:$PYTHONPATH
for subject in admin groups records; do
    program 60 "$python" "$kafka_tests/reports_$subject.py"
done
kafka_check_nodes
