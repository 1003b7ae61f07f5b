#!/bin/bash
# Deliveries as AWS's public templates configure them: processors, Splunk, signed OpenSearch
# requests, Kinesis channels, and a bucket for a mapping's failures. Runs three nodes with TLS and
# authentication, and kills one of them and a worker.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

export AWS_EC2_METADATA_DISABLED=true
must "three nodes run" cluster_up "$work/cluster" --workers 1
check "the cases of templates.py" /usr/bin/python3 -B "$stores/templates.py" "$sluice" \
    "$cluster" "$work/cluster"
check "no secret is logged" exits 1 grep -e hec-token -e search-secret "$work"/cluster/node-*/*log
