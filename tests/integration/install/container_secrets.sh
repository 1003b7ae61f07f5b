#!/bin/bash
# Checks where the Compose file and the Helm chart keep their secrets, also after an upgrade, a
# reinstallation and the loss of a secret. It needs no images: see container_secrets.py.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"
skip() { say "$*"; trap - EXIT; rm -rf "$work"; exit 77; }
[ -n "${own_network:-}" ] || skip "skipped: namespaces are forbidden"
tools=$("$repo/tests/integration/install/helm") || skip "$tools"
check "the secrets are apart from the records" /usr/bin/python3 \
    "$repo/tests/integration/install/container_secrets.py" "$build" "$tools/bin/helm" "$work"
