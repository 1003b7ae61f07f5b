#!/bin/bash
# Checks that the reference pages describe exactly the pools, actions and audit fields that exist.
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"
node_start

described() { "$build/sluiced" --manual "$1" | grep -oP '^\| .\K[\w:.]+(?=\x60)' | sort -u; }
in_source() { # PATTERN PATH...
    (cd "$root" && grep -rhoP --include='*.[ch]' --exclude='*_manual.c' \
        --exclude-dir=web "$@") | sort -u
}

{
    curl -sS "http://$admin/metrics" | grep -oP 'pool="\K\w+'
    # These include the pools of workers, and those that a node creates on first use.
    in_source '(pool_init\(.*(pools|list), |pool_report\(.*, |_pool = )"\K\w+' server client/worker
    in_source '\{"\K\w+(?=", ["0-9])' client/worker/work_pools.c server/oidc/sign_on.c
} | sort -u >"$work/pools"
same "pools" "" "$(described pools | comm -3 - "$work/pools")"

same "actions and events" "" "$(in_source '"\Ksluice:[A-Z]\w+' server |
    comm -3 - <(sort <(described actions) <(described audit-log) | grep ^sluice:))"

same "Kafka's events" "" "$(in_source '"\Kkafka:[A-Z]\w+' server/control/streams |
    comm -3 - <(described audit-log | grep ^kafka:))"

same "audit fields" "" "$(in_source '\\"\K\w+(?=\\":)|add_string\(&?t, ",", "\K\w+' \
    server/audit proto/audit_line.c | grep -vx end | # that field is not in the log, but in a file
    comm -3 - <(described audit-log | grep -v : | tr . '\n' | sort -u))"
checked manual_tables
