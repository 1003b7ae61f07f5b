#!/bin/bash
# Tests the lifecycle of a cluster under the Helm chart. Real nodes are started, probed and stopped
# in StatefulSet order, as the chart specifies. kubernetes.py has the steps.
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"
skip() { say "skipped: $*"; trap - EXIT; rm -rf "$work"; exit 77; }
tools=$("$repo/tests/integration/helm") || skip "${tools#skipped: }"
unshare --net ip link add pods type bridge 2>/dev/null || skip "networks of one's own, with a bridge, are forbidden"
check "the cluster lives" unshare --net --mount-proc --pid --fork --kill-child /usr/bin/python3 "$repo/tests/integration/kubernetes.py" \
    "$build" "$repo/deploy/kubernetes" "$tools/bin/helm" "$work"
[ "$failures" = 0 ] || tail -n 5 "$work"/logs/*
