#!/bin/bash
# librdkafka, boto3, the CLI and a job read in their zone, also after its node has failed.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the Python clients are installed" kafka_python_ready
export SLUICE_WORKER_FILE_DIRECTORY=$work/files
mkdir "$SLUICE_WORKER_FILE_DIRECTORY"
must "three nodes start" kafka_up_secure --set lanes=2 --set 'zone=z{N}'
in_background "$work/worker.log" "$sluice-worker" --zone z2 --endpoints "$SLUICE_ENDPOINTS" \
    --ca "$SLUICE_CA" --cert "$SLUICE_CERT" --key "$SLUICE_KEY" --metrics '' --functions off
program 300 "$python" "$kafka_tests/zones.py"
kafka_check_nodes
