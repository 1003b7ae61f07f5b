#!/bin/bash
# Every kind of connection verifies its TLS server unless it opts out. No change sends a stored
# secret to another server, and no connection logs in with the worker's own credentials.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "PostgreSQL runs" postgres_start
must "an HTTPS server runs" strict_store_start "$work/server.pem" "$work/server.key"
pg_port=${STORE_POSTGRES#*:} pg_port=${pg_port%/*}
sql() { psql -h 127.0.0.1 -p "$pg_port" -U postgres -Atqc "$1" postgres; }
free_ports
single_start "$work/node"
must "a node runs" until_ok 20 single_ready
"$sluice" stream create in >/dev/null 2>&1
echo '{"n": 1}' | "$sluice" put in - >/dev/null 2>&1

# worker_start [COMMAND...]: a worker that inherits PGPASSWORD and has the password in ~/.pgpass
mkdir -p "$work/home/.postgresql"
(umask 077 && echo '*:*:*:*:open sesame' >"$work/home/.pgpass")
worker_start() {
    HOME=$work/home PGUSER=postgres "$@" "$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" \
        --metrics '' >>"$work/worker.log" 2>&1 &
    worker=$!
    started_pids+=("$worker")
}
with_secret() { SLUICE_SECRET='open sesame' "$sluice" "$@"; }
api() { curl -s -H 'X-Sluice: 1' "http://127.0.0.1:$((ports_base + 2))/api/$1" -d "$2"; }
tls_of() { "$sluice" -o json connection describe "$1" | jq -r .tls; }

# deliver KIND CASE HOST [OPTION...]: a connection and a delivery, both named KIND_CASE. The
# server's certificate is for 127.0.0.1, not for localhost.
deliver() {
    local name=$1_$2 address=https://$3:$store_port/$1_$2 to
    case $1 in
    s3) to=(s3://lake/x/) ;;
    opensearch) to=(opensearch:x) ;;
    http) to=(http) ;;
    postgres) to=("postgres:$name.t") ;;
    redshift) to=("redshift:$name.t" --staging s3://lake/staged/ --staging-connection s3_ca) ;;
    esac
    if [[ $1 = postgres || $1 = redshift ]]; then
        address="$3:$pg_port/postgres?sslmode=${sslmode:-require}"
        sql "CREATE SCHEMA $name; CREATE TABLE $name.t (n int)"
    fi
    exits 0 with_secret connection create "$name" --kind "$1" --address "$address" \
        --user postgres "${@:4}" &&
        exits 0 "$sluice" delivery create "$name" --from in --every 1s --connection "$name" \
            --to "${to[@]}" || true
}
# reached NAME: the delivery has logged in. Both database sinks then create a table of their own.
reached() {
    grep -q "\"/$1[/\"]" "$work/requests" ||
        [ "$(sql "SELECT count(*) FROM pg_tables WHERE schemaname = '$1'")" = 2 ]
}
logs() { "$sluice" delivery logs "$1" 2>&1 | grep -E "$2" >/dev/null; }
settled() { reached "$1" || logs "$1" "$2"; }
accepts() { tls_of "$1" >/dev/null && until_ok 10 settled "$1" 'cannot write' && reached "$1"; }
rejects() { until_ok 10 settled "$1" "$2" && ! reached "$1"; }
untrusted='certificate verify failed|unable to get local issuer'
misnamed='does not match|no alternative certificate subject name'
kinds=(s3 opensearch http postgres redshift)

# ---- the server's CA is unknown to the worker's machine ------------------------------------------
for kind in "${kinds[@]}"; do
    deliver "$kind" ca 127.0.0.1 --ca "$work/ca.pem"
    deliver "$kind" unknown 127.0.0.1
    deliver "$kind" name localhost --ca "$work/ca.pem"
    deliver "$kind" optout localhost --no-verify
done
sslmode=prefer deliver postgres prefer localhost
sql 'CREATE SCHEMA anonymous; CREATE TABLE anonymous.t (n int)'
"$sluice" connection create anonymous --kind postgres --address "$STORE_POSTGRES" </dev/null 2>&1
"$sluice" delivery create anonymous --from in --every 1s --connection anonymous \
    --to postgres:anonymous.t >/dev/null 2>&1
worker_start
for kind in "${kinds[@]}"; do
    check "$kind: --ca verifies the server" accepts "${kind}_ca"
    check "$kind: an unknown CA is rejected" rejects "${kind}_unknown" "$untrusted"
    check "$kind: another host's certificate is rejected" rejects "${kind}_name" "$misnamed"
    check "$kind: --no-verify accepts it" accepts "${kind}_optout"
done
check "sslmode=prefer verifies nothing" accepts postgres_prefer
check "the worker's password is not used" rejects anonymous 'no password supplied'
check "describe shows the state" [ "$(for c in ca unknown optout prefer; do
    tls_of "postgres_$c"; done | xargs)" = "verified verified unverified optional" ]

# ---- the worker's machine trusts the CA; the worker has an unreadable client certificate ---------
if unshare --mount true 2>/dev/null; then
    kill "$worker"
    await_end "$worker" 20
    echo 'no certificate' >"$work/home/.postgresql/postgresql.crt"
    for kind in "${kinds[@]}"; do
        deliver "$kind" machine 127.0.0.1
        deliver "$kind" machinename localhost
        deliver "$kind" otherca 127.0.0.1 --ca "$work/other.pem"
    done
    sslmode=verify-ca deliver postgres chain localhost
    # shellcheck disable=SC2016 # the inner shell expands them
    worker_start unshare --mount sh -c \
        'mount --bind "$0" /etc/ssl/certs/ca-certificates.crt && exec "$@"' "$work/ca.pem"
    for kind in "${kinds[@]}"; do
        check "$kind: the machine's CAs verify the server" accepts "${kind}_machine"
        check "$kind: and its host name" rejects "${kind}_machinename" "$misnamed"
        check "$kind: --ca replaces them" rejects "${kind}_otherca" "$untrusted"
    done
    check "sslmode=verify-ca verifies the host name" rejects postgres_chain "$misnamed"
fi

# ---- changes -------------------------------------------------------------------------------------
needs_secret() { exits 1 "$sluice" connection update "$@" && says 'the secret again'; }
for name in http_ca postgres_ca; do
    check "$name: another CA needs the secret" needs_secret $name --ca "$work/other.pem"
    check "$name: so does no CA" needs_secret $name --ca /dev/null
    check "$name: so does opting out" needs_secret $name --no-verify
    check "$name: with it, it opts out" exits 0 with_secret connection update $name --no-verify
    check "$name: other changes keep that" exits 0 "$sluice" connection update $name --user other
    check "$name: it is unverified" [ "$(tls_of $name)" = unverified ]
    check "$name: verifying needs no secret" exits 0 "$sluice" connection update $name --verify
    check "$name: it is verified" [ "$(tls_of $name)" = verified ]
done
exits 0 with_secret connection update http_optout --address https://127.0.0.1:1 || true
check "another address ends an opt-out" [ "$(tls_of http_optout)" = verified ]
check "--verify without TLS is an error" exits 2 with_secret connection create plain --kind http \
    --address http://127.0.0.1:1 --verify

# api_changes CHANGE MEMBERS PATTERN: the response to a change of the connection "api" matches
api_changes() {
    api connection_change "{\"change\": \"$1\", \"connection\": {\"name\": \"api\", $2}}" \
        >"$work/out" && says "$3"
}
for address in 'me:hunter2@127.0.0.1:1/db' '127.0.0.1:1/db?password=hunter2' '@socket:1/db' \
    '[@socket]:1/db' '127.0.0.1:1/db?sslmode=require&passfile=x' 'postgres://me:hunter2@h/db'; do
    check "$address is refused" api_changes CREATE \
        "\"kind\": \"POSTGRES\", \"address\": \"$address\"" '"INVALID"'
    check "without its password" eval '! grep -q hunter2 "$work/out"'
    api_changes DELETE '"user": ""' . || true
done
at='"address": "https://127.0.0.1:1"'
check "the API verifies by default" api_changes CREATE \
    "$at, \"kind\": \"S3\", \"secret\": \"s\"" '"tls": ?"VERIFY"'
check "another kind needs the secret" api_changes UPDATE "$at, \"kind\": \"HTTP\"" 'secret again'
check "the API opts out" api_changes UPDATE \
    "$at, \"kind\": \"S3\", \"secret\": \"s\", \"tls\": \"NO_VERIFY\"" '"tls": ?"NO_VERIFY"'
check "no log has the secret" eval '! grep -q "open sesame" "$work/worker.log" "$work/node/log"'
