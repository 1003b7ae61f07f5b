#!/bin/bash
# Records of Confluent's serializers in the command line, the console and a delivery, with a mock of
# the registry. Arguments select parts of formats.py.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"
. "$repo/tests/stores/stores.bash"

on_sluice || { say "skipped: only Sluice has these clients"; exit 77; }
serializers_ready() { python=$("$kafka_tests/install" serializers)/bin/python; }
must "Confluent's serializers are installed" serializers_ready
must "the registry has a certificate" certificates
must "an empty cluster starts" cluster_up "$work/second" --nodes 1 --workers 0 --set tls=off
export SECOND_CLUSTER=$SLUICE_ENDPOINTS
must "three nodes and two workers start" kafka_up --workers 2 --set limits=off
program 180 "$python" "$kafka_tests/formats.py" "$@"
kafka_check_nodes
