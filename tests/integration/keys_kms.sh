#!/bin/bash
# Another cluster of Sluice is the key service that locks a node's vault. It goes away: the node goes on for the grace that it was given, then says that it cannot open its keys, and recovers by
# itself; the same if the key is disabled there.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"

echo 'AKIDTEST a-secret us-east-1' >"$work/credentials"
must "there are free ports" free_ports
service_base=$ports_base
single_start "$work/service"
service_pid=$single_pid
service=$SLUICE_ENDPOINTS
must "the key service starts" until_ok 20 single_ready
must "a key is created there" exits 0 "$sluice" key create --alias alias/vaults

must "there are other free ports" free_ports
missing=alias/none$(printf %0150d 0) # as long as AWS's messages often are
single_start "$work/stranger" --vault "http://127.0.0.1:$((service_base + 1))/$missing" \
    --vault-secret "$work/credentials"
health() { curl -s "http://127.0.0.1:$((ports_base + 2))/health/ready"; }
closed() { health | grep -q "vault is not open.*$1"; }
check "a new node whose vault cannot be locked is not ready, and says why" until_ok 20 closed NotFoundException
check "with the start of the service's message" closed 'NotFoundException: .*alias/none'
kill -TERM "$single_pid"
check "it ends all the same" ends_with 0 20 "$single_pid"

# ---- a key service with TLS ----
must "there is a CA" exits 0 "$sluice" cert authority "$work/certs"
must "and a certificate" exits 0 "$sluice" cert node "$work/certs" 1 127.0.0.1
must "there are other free ports" free_ports
single_start "$work/secure" --kinesis-tls-cert "$work/certs/node-1.pem" --kinesis-tls-key "$work/certs/node-1.key"
secure_pid=$single_pid
secure=https://127.0.0.1:$((ports_base + 1))/alias/none
must "a key service with TLS starts" until_ok 20 single_ready
must "there are other free ports" free_ports
cp "$work/certs/clients-ca.pem" "$work/trusted.pem"
single_start "$work/verifying" --vault "$secure" --vault-secret "$work/credentials" --vault-ca "$work/trusted.pem"
check "a certificate of another CA is refused" until_ok 20 closed 'is not responding: TLS error'
cat "$work/certs/ca.pem" >"$work/trusted.pem"
check "a replaced vault-ca takes effect without a restart" until_ok 20 closed NotFoundException
kill -TERM "$single_pid" "$secure_pid"

must "there are other free ports" free_ports
flags=(--vault "http://127.0.0.1:$((service_base + 1))/alias/vaults" --vault-secret "$work/credentials" --vault-grace-s 10 --limits off)
single_start "$work/node" "${flags[@]}"
must "a node whose vault it locks starts" until_ok 20 single_ready
must "a stream is created" exits 0 "$sluice" stream create orders
seq 1000 >"$work/lines"
check "records are put" exits 0 "$sluice" put orders "$work/lines"
serves() { exits 0 timeout 20 "$sluice" get orders && same_lines "$work/lines" "$work/out"; }
check "and read" serves

# ---- an outage ----
kill -STOP "$service_pid"
sleep 5
check "without the service the node goes on" serves
check "also with writes" exits 0 "$sluice" put orders <(echo 1001)
echo 1001 >>"$work/lines"
check "after the grace its keys are closed" until_ok 25 closed 'is not responding'
check "which clients are told that gave up trying" exits 1 "$sluice" put --timeout 3 orders <(echo no)
check "  with the reason" says "vault is not open|cannot open the cluster's keys"
kill -KILL "$single_pid"
wait "$single_pid" 2>/dev/null || true
single_start "$work/node" "${flags[@]}"
check "it starts without the service" until_ok 20 grep -q 'running' "$work/node/log"
check "and is alive" until_ok 5 curl -sf -o "$work/out" "http://127.0.0.1:$((ports_base + 2))/health/live"
check "but not ready" until_ok 10 closed ''
kill -CONT "$service_pid"
check "when the service is back the node is ready by itself" until_ok 20 single_ready
check "with all records" serves

# ---- the key is disabled ----
check "the key is disabled" exits 0 "$sluice" --endpoint "$service" key disable alias/vaults
check "that closes the node, which says why" until_ok 25 closed DisabledException
check "the key is enabled" exits 0 "$sluice" --endpoint "$service" key enable alias/vaults
check "that opens it" until_ok 20 single_ready
check "with all records" serves

# ---- one of three cannot open its keys ----
# Its vault asks a KMS that is not there. It leads nothing, so everything is served.
must "three nodes start" cluster_up "$work/three" --nodes 3 --set limits=off
for stream in a b c; do
    "$sluice" stream create $stream --shards 1 2>/dev/null
    echo "first of $stream" | "$sluice" put $stream >/dev/null 2>&1
done
must "one is stopped" "$cluster" stop 3 --dir "$work/three"
cp "$work/three/node-3/config" "$work/config"
printf 'vault = http://127.0.0.1:9/alias/v\nvault-secret = %s\n' "$work/credentials" >>"$work/three/node-3/config"
"$cluster" start 3 --dir "$work/three" --timeout 3 >/dev/null 2>&1 || true # it is not ready
told() { exits 0 "$sluice" cluster status && says "node 3 cannot open the cluster's keys and is excluded from leadership"; }
check "the cluster tells that it cannot open its keys" until_ok 20 told
all_served() {
    for stream in a b c; do
        exits 0 timeout 3 "$sluice" put $stream <(echo more) && exits 0 timeout 3 "$sluice" get $stream || return 1
    done
}
check "all streams are written and read" until_ok 20 all_served
sleep 6
check "and stay so" all_served
must "it is killed" "$cluster" kill 3 --dir "$work/three"
cp "$work/config" "$work/three/node-3/config"
must "with its own vault it is ready again" "$cluster" start 3 --dir "$work/three"
fit() { exits 0 "$sluice" cluster status && ! grep -q 'cannot open' "$work/out"; }
check "and may lead" until_ok 10 fit
