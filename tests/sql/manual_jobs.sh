#!/bin/bash
# Runs the `sh` blocks of the manual's pages on jobs and formats, each page on a new `sluice dev`,
# and compares their output with the `text` block that follows, if there is one.
# Usage: manual_jobs.sh [PAGE...], with pages such as jobs/sql
if [ -z "${own_network:-}" ]; then # this needs a registry, unless it has run before
    root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
    "$root/client/query/library" "$root/build-duckdb" >/dev/null || exit 1
fi
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../stores/stores.bash"
if [ -z "${own_network:-}" ]; then
    say "the pages use the default ports, so they need a network namespace"
    trap - EXIT
    rm -rf "$work"
    exit 77
fi
unset "${!AWS_@}"
export SLUICE_DUCKDB=$repo/build-duckdb/libduckdb.so PATH=$build:$PATH HOME=$work
export AWS_EC2_METADATA_DISABLED=true
until_pause_s=1
[ $# -gt 0 ] || set -- streams/formats jobs/{deliveries,webhooks,postgresql} \
    jobs/{sql,sql-columns,sql-flink,queries,event-time,materialized-views,query-updates}

free_port() { echo 5432; } # for postgres_start

start_warehouse() {
    postgres_start && psql -q -h 127.0.0.1 -p 5432 -U postgres \
        -c "CREATE USER sluice PASSWORD 'secret'" -c 'CREATE DATABASE warehouse OWNER sluice'
}

start_webhook() {
    /usr/bin/python3 -u - >"$work/requests" <<'END' &
import mock_http

class Webhook(mock_http.Handler):
    def do_POST(self):
        print(self.path, self.headers["Authorization"], self.body.decode())
        self.respond(200, b"")

mock_http.Server(Webhook, 8080).serve_forever()
END
    started_pids+=($!)
    disown
}

# Removes the whitespace that psql adds, and the ends of windows, which depend on the clock.
normalize() { sed -e 's/ *$//' -e '/^$/d' -e 's/\("window_end":\)"[^"]*"/\1/'; }
print_block() { (. "./$1.sh") 2>&1 | normalize; }

run_blocks() {
    local block
    awk '/^```sh$/ { file = sprintf("%02d.sh", ++n); next }
         /^```text$/ { file = sprintf("%02d.text", n); next }
         /^```/ { file = "" }
         file != "" { print >file }' "$repo/deploy/manual/$1.md"
    must "$1 has examples" [ -e 01.sh ]
    for block in *.sh; do
        block=${block%.sh}
        if [ -e "$block.text" ]; then
            check "$1: block $block prints what the page shows" \
                until_prints 10 "$(normalize <"$block.text")" print_block "$block"
        else # a failing command ends the test, because of `set -e`
            . "./$block.sh" </dev/null
        fi
    done
}

for page; do
    mkdir -p "$work/$page"
    cd "$work/$page" || exit 1
    case $page in
    jobs/postgresql) must "PostgreSQL starts" start_warehouse ;;
    jobs/webhooks) start_webhook ;;
    esac
    sluice dev >dev.log 2>&1 &
    started_pids+=($!)
    must "$page: Sluice is ready" until_ok 10 grep -qs 'is ready' dev.log
    run_blocks "$page"
    if [ "$page" = jobs/webhooks ]; then
        check "the webhook receives the record" \
            until_prints 10 '/hooks/orders Bearer token {"id":1}' cat "$work/requests"
    fi
    kill "${started_pids[-1]}"
    wait "${started_pids[-1]}"
    unset 'started_pids[-1]'
done
