# A realistic pipeline on three nodes, for pipeline.sh and screenshots. Source it; do not run it.
#
#   web-logs -> query count-status -> stream status-per-5s -> delivery to-postgres -> PostgreSQL
#            -> delivery archive -> files
#            -> application alerting
# shellcheck shell=bash
. "$(dirname "${BASH_SOURCE[0]}")/../stores/stores.bash"

chromium=$(command -v chromium) || { say "skipped: chromium is not installed"; exit 77; }
modules=$("$repo/tests/compat/modules")
node=$(echo "$modules"/node_modules/node-linux-*/bin/node)
[ -x "$node" ] || node=node
SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb")
export SLUICE_DUCKDB
dir=$work/cluster

# in_background COMMAND...: runs the command until the script ends
in_background() {
    "$@" <&0 >>"$work/background.log" 2>&1 &
    started_pids+=("$!")
}

# web_logs RATE SWING: prints RATE requests per second, give or take SWING, until the pipe closes
web_logs() {
    /usr/bin/python3 -u - "$@" 2>/dev/null <<'END'
import json, math, random, sys, time
rate, swing = map(int, sys.argv[1:])
paths = ["/", "/search", "/cart", "/checkout", "/api/products", "/api/orders"]
start = time.monotonic()
for tick in range(10**9):
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    print("\n".join(json.dumps({
        "ts": now, "client": f"203.0.113.{int(200 * random.random() ** 1.5)}",
        "path": random.choice(paths), "status": random.choices([200, 404, 500], [95, 4, 1])[0],
        "bytes": random.randrange(300, 40000),
    }) for _ in range(int(rate + swing * math.sin(tick / 60)) // 2)))
    time.sleep(max(0, start + (tick + 1) / 2 - time.monotonic()))
END
}

# pipeline_start RATE SWING: starts the cluster, the destinations, the jobs and the traffic
pipeline_start() {
    must "three nodes start" cluster_up "$dir" --nodes 3 --workers 0
    mkdir "$work/files"
    in_background "$build/sluice-worker" --name worker-1 --endpoints "$SLUICE_ENDPOINTS" \
        --ca "$SLUICE_CA" --cert "$SLUICE_CERT" --key "$SLUICE_KEY" \
        --file-directory "$work/files" </dev/null
    must "PostgreSQL starts" postgres_start
    psql -q "postgres://postgres@$STORE_POSTGRES" \
        -c 'CREATE TABLE status_counts (status int, requests bigint, window_end timestamptz)'
    printf '%s' "$PGPASSWORD" >"$work/password"
    {
        "$sluice" connection create warehouse --kind postgres --address "$STORE_POSTGRES" \
            --user postgres --secret-file "$work/password"
        "$sluice" connection create disk --kind files --address archive
        "$sluice" stream create web-logs --shards 4
        "$sluice" stream create status-per-5s
        "$sluice" stream create late-logs
        "$sluice" stream columns web-logs 'ts TIMESTAMPTZ, path VARCHAR, status INTEGER'
        "$sluice" query create count-status --errors late-logs "
            INSERT INTO \"status-per-5s\"
            SELECT status, count(*) AS requests, window_end
            FROM tumble(\"web-logs\", INTERVAL 5 SECOND, time := ts, delay := INTERVAL 2 SECOND)
            GROUP BY status, window_end"
        "$sluice" delivery create to-postgres --from status-per-5s --to postgres:status_counts \
            --connection warehouse --every 1s
        "$sluice" delivery create archive --from web-logs --to files:web-logs/ \
            --connection disk --format lines --gzip --every 5s
    } >"$work/setup.log"
    "$sluice" consume alerting web-logs >/dev/null 2>&1 &
    started_pids+=("$!")
    in_background "$sluice" put web-logs --key-regex '203[0-9.]+' < <(web_logs "$@")
}

# in_browser SCRIPT [ARGUMENT...]: runs a script of this directory against the cluster
in_browser() {
    CONSOLE_MODULES=$modules CONSOLE_CHROMIUM=$chromium CONSOLE_SLUICE=$sluice \
        CONSOLE_CLUSTER=$cluster CONSOLE_DIR=$dir "$node" "$repo/tests/console/$1" "${@:2}"
}
