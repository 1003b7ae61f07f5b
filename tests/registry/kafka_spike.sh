#!/bin/bash
# Unrelated Kafka programs with one address and their default client ids get the same offsets and
# records from Apache Kafka and from an on-demand stream, through a tenfold spike of Kinesis puts.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"

must "the Python clients are installed" kafka_python_ready
must "Apache Kafka starts" apache_kafka_up
export APACHE_KAFKA=$KAFKA_BOOTSTRAP_SERVERS KAFKA_SERVER=sluice COMPAT_CLASSPATH=${java[-1]}
must "Sluice starts" kafka_up
program 300 "$python" "$repo/tests/registry/kafka_spike.py"
kafka_check_nodes
