#!/bin/bash
# The decoder reads what real Debezium writes for PostgreSQL's types, without a broker.
. "$(dirname "${BASH_SOURCE[0]}")/../kafka/kafka.bash"
. "$repo/tests/stores/stores.bash"

export SLUICE_FORMAT_DECODE=$build/sluice-format-decode
must "Debezium is installed" kafka_java_ready
postgres_wal_level=logical must "PostgreSQL starts" postgres_start
program 120 /usr/bin/python3 "$repo/tests/formats/debezium_types.py" "${java[@]}"
