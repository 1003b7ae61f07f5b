#!/bin/bash
# Consumers share partitions under both group protocols, and outlive their coordinator.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the clients are installed" kafka_python_ready
must "the server starts" kafka_up
program 120 "$python" "$kafka_tests/groups.py" members_share_partitions \
    members_outlive_their_coordinator only_empty_groups_are_deleted
kafka_check_nodes
