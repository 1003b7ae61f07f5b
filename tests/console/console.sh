#!/bin/bash
# Tests the web console in a browser against three real nodes: sign-in, each page with real data, a
# user with few permissions, a read-only console, and node failures.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"

chromium=$(command -v chromium) || { say "skipped: there is no chromium"; exit 77; }
modules=$("$repo/tests/compat/modules") || { say "FAIL: what package-lock.json names cannot be had"; exit 1; }
node=$(echo "$modules"/node_modules/node-linux-*/bin/node)
[ -x "$node" ] || node=node

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || { say "FAIL: DuckDB's library cannot be had"; exit 1; }
export SLUICE_DUCKDB # for the workers

dir=$work/cluster
mkdir "$work/objects"
must "three nodes start" cluster_up "$dir" --nodes 3 --workers 1 \
    --set store-directory="$work/objects"
echo "a passphrase for the console" >"$work/passphrase"
must "an object store" "$sluice" store set "file://$work/objects" --passphrase-file "$work/passphrase"
must "its backup is verified" until_ok 30 "$sluice" store verify
must "a stream" "$sluice" stream create orders --shards 4 --tags team=shop
check "a shard is split" "$sluice" shard split orders 1
check "another is merged" "$sluice" shard merge orders 2 3
must "a stream for results" "$sluice" stream create totals
must "and one to split by hand" "$sluice" stream create clicks
seq -f '{"order": %g, "region": "eu", "note": "<img src=x onerror=alert(1)>"}' 300 >"$work/records"
must "records" "$sluice" put orders "$work/records" --key-regex '[0-9]+'
printf 'secret' >"$work/secret"
must "a connection to a place where nobody listens" "$sluice" connection create store --kind s3 --address http://127.0.0.1:9 --user a --secret-file "$work/secret"
must "a delivery there" "$sluice" delivery create archive --from orders --to s3://archive/orders/ --every 1s --connection store
must "a query" "$sluice" query create per-region "INSERT INTO totals SELECT region, count(*) AS n FROM tumble(orders, INTERVAL 1 SECOND) GROUP BY region"
mkdir "$work/echo"
cat >"$work/echo/bootstrap" <<'END'
#!/bin/bash
api=http://$AWS_LAMBDA_RUNTIME_API/2018-06-01/runtime/invocation
while id=$(curl -sS -D - -o /tmp/event "$api/next" | tr -d '\r' | sed -n 's/^lambda-runtime-aws-request-id: //Ip'); do
    curl -sS -o /dev/null -d "{\"heard\": $(cat /tmp/event)}" "$api/$id/response"
done
END
chmod +x "$work/echo/bootstrap"
must "a function" "$sluice" function create echo --runtime provided.al2023 --handler none --folder "$work/echo"
"$sluice" consume billing orders >/dev/null 2>&1 &
started_pids+=("$!")

# A user who may view streams, but may only list jobs.
"$sluice" policy set look - <<<'{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["kinesis:List*", "kinesis:Describe*", "kinesis:Get*", "sluice:GetStreamLoad", "firehose:List*", "kinesisanalytics:List*"], "Resource": "*"}]}' >/dev/null
must "a user with few rights" "$sluice" user create looker >/dev/null
"$sluice" policy attach look --user looker >/dev/null
"$sluice" -o json user key create looker >"$work/looker"

# A user who may put into one stream, as in the manual's security.md.
"$sluice" policy set writers - <<<'{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": ["kinesis:Put*", "kinesis:ListShards"], "Resource": "arn:aws:kinesis:us-east-1:000000000000:stream/orders"}}' >/dev/null
must "a user with one stream" "$sluice" user create writer >/dev/null
"$sluice" policy attach writers --user writer >/dev/null
"$sluice" -o json user key create writer >"$work/writer"

# A user certificate needs no access key. A client without a valid one is served as anonymous.
session() { curl -sS --cacert "$SLUICE_CA" "$@" "$(sed 's/,.*//; s/^http:/https:/' <<<"$ADMIN_ENDPOINTS")/api/session"; }
check "a certificate signs in" jq -e '.user == "admin" and .certificate' <(session --cert "$SLUICE_CERT" --key "$SLUICE_KEY")
openssl req -x509 -newkey ed25519 -nodes -keyout "$work/stranger.key" -out "$work/stranger.pem" -subj /CN=stranger -days 2 2>/dev/null
check "a stranger's does not" jq -e '.error == "UNAUTHENTICATED"' <(session --cert "$work/stranger.pem" --key "$work/stranger.key")

# The third node's console is read-only.
"$cluster" stop 3 --dir "$dir"
echo "console = read-only" >>"$dir/node-3/config"
must "the third node comes back" "$cluster" start 3 --dir "$dir"

check "all of it in a browser" env CONSOLE_MODULES="$modules" CONSOLE_CHROMIUM="$chromium" CONSOLE_SLUICE="$sluice" CONSOLE_CLUSTER="$cluster" CONSOLE_DIR="$dir" CONSOLE_LOOKER="$work/looker" CONSOLE_WRITER="$work/writer" \
    "$node" "$repo/tests/console/console.mjs"
