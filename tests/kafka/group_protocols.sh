#!/bin/bash
# The members of running groups change from the classic protocol to KIP-848 and back.
. "$(dirname "${BASH_SOURCE[0]}")/kafka.bash"

must "the clients are installed" kafka_python_ready
must "the server starts" kafka_up
program 120 "$python" "$kafka_tests/groups.py" members_share_partitions members_change_their_protocol
kafka_check_nodes
