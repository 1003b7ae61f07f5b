#!/bin/bash
# Checks that the alert rules and the dashboard match their sources and pass Prometheus's promtool,
# and that alerts fire when they should. tests/stores/monitoring.sh compares them with the metrics
# of real nodes and workers.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
command -v promtool >/dev/null || { echo "skipped: there is no promtool (Debian's package prometheus)"; exit 77; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
. "$root/tests/script/checks.bash"

"$root/deploy/monitoring/dashboard" --check || fail "the dashboard is old"
promtool check rules --lint-fatal "$root/deploy/monitoring/sluice.rules.yml" || fail "the alert rules"
promtool test rules "$root/tests/script/monitoring.yml" || fail "the alerts"
promtool test rules "$root/tests/script/monitoring_outages.yml" || fail "the alerts in outages"

# Convert each dashboard expression into a rule, with a value for each variable.
python3 - "$root/deploy/monitoring/sluice.dashboard.json" >"$work/dashboard.yml" <<'PYTHON' || fail "the dashboard cannot be read"
import json, sys
board = json.load(open(sys.argv[1]))
print('groups: [{name: dashboard, rules: [')
for i, target in enumerate(t for panel in board['panels'] for t in panel.get('targets', [])):
    expression = target['expr'].replace('$__rate_interval', '1m')
    for variable in board['templating']['list']:
        expression = expression.replace('$' + variable['name'], 'x')
    assert '$' not in expression, expression
    print(f'{{record: "panel:{i}", expr: {json.dumps(expression)}}},')
print(']}]')
PYTHON
promtool check rules "$work/dashboard.yml" || fail "expressions of the dashboard"
exit "$failed"
