#!/bin/bash
# Makes the mistakes that the manual's troubleshooting.md describes, and checks that the programs
# print every message in its tables. kafka/write_warnings.sh covers those about Kafka clients.
export network=own
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"
unset "${!AWS_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
export AWS_EC2_METADATA_DISABLED=true AWS_{CONFIG,SHARED_CREDENTIALS}_FILE=/dev/null
export AWS_MAX_ATTEMPTS=1 PATH=$build:$PATH

# prints MESSAGE COMMAND...: checks that the command prints the message. Many commands would retry
# for a long time, so it then ends the command.
prints() {
    echo "$1" >>"$work/provoked"
    : >"$work/printed"
    "${@:2}" >>"$work/printed" 2>&1 </dev/null &
    local pid=$!
    check "$1" until_ok 20 grep -qF -- "$1" "$work/printed"
    { kill -KILL $pid && wait $pid; } 2>/dev/null || true
}
setting() { sed -n "s/^$1 *= *//p" node-1/config | tr -d '"'; }

must "three nodes start" cluster_up "$work/c" --workers 0 --set kafka=on
cd "$work/c" || exit
shown_on_failure=("$work/printed")
native=$(setting listen)
must "a user without permissions" exits 0 sluice user create shop
mapfile -t shop < <(sluice user key create shop | grep ^AWS_)
must "a stream" exits 0 sluice stream create orders

free_ports
unused=127.0.0.1:$ports_base
node=(sluiced --data "$work/data" --admin '' --kinesis '' --lanes 1)
echo 'node-idd = 1' >misspelled.conf
prints 'unknown setting' sluiced --config misspelled.conf
prints 'but there is no certificate' "${node[@]}" --listen "0.0.0.0:$ports_base"
prints 'Address already in use' "${node[@]}" --listen "$native"
prints 'Cannot assign requested address' "${node[@]}" --tls off --listen 192.0.2.1:4570
prints 'another process is using the data directory' sluiced --config node-1/config
echo 'the first passphrase' >passphrase
locked=(sluiced --data "$work/locked" --admin '' --kinesis '' --lanes 1 --listen "$unused")
"${locked[@]}" --vault passphrase --vault-secret passphrase 2>"$work/locked.log" &
started_pids+=($!)
must "a node locks its vault" until_ok 20 grep -q 'is ready' "$work/locked.log"
kill "${started_pids[-1]}"
must "and stops" ends_with 0 20 "${started_pids[-1]}"
prints 'was locked by passphrase' "${locked[@]}"
prints 'other nodes replied' sluiced --data "$work/new" --admin '' --kinesis '' --listen "$unused" \
    --cluster "1=$unused,2=127.0.0.1:$((ports_base + 1)),3=127.0.0.1:$((ports_base + 2))"

no_cert=(env -u SLUICE_CERT -u SLUICE_KEY)
prints 'no node is listening at this address' sluice --endpoint "$unused" stream list
prints 'did not reply to the handshake' sluice --endpoint "$(setting kinesis)" stream list
prints 'it may require TLS' "${no_cert[@]}" -u SLUICE_CA -u AWS_CA_BUNDLE sluice stream list
prints 'unable to get local issuer certificate' \
    env SLUICE_CA=certs/clients-ca.pem sluice stream list
prints 'hostname mismatch' sluice --endpoint "127.1:${native##*:}" stream list
prints 'or a user certificate (SLUICE_CERT, SLUICE_KEY) is required' \
    "${no_cert[@]}" -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY sluice stream list
prints 'the secret does not belong to access key' \
    "${no_cert[@]}" AWS_SECRET_ACCESS_KEY=wrong sluice stream list

aws=(/usr/bin/aws kinesis list-streams --endpoint-url "$KINESIS_ENDPOINT")
prints 'Connection was closed before we received a valid response' "${aws[@]/https/http}"
prints CERTIFICATE_VERIFY_FAILED "${aws[@]}" --ca-bundle certs/clients-ca.pem
prints 'The security token included in the request is invalid' \
    env AWS_ACCESS_KEY_ID=test "${aws[@]}"
prints 'The request signature we calculated does not match' \
    env AWS_SECRET_ACCESS_KEY=wrong "${aws[@]}"
prints AccessDeniedException env "${shop[@]}" "${aws[@]}"
prints 'Credential should be scoped to a valid region' "${aws[@]}" --region eu-west-1

kcat=(kcat -b "$(setting kafka)")
prints Disconnected "${kcat[@]}" -L
kcat+=(-X security.protocol=SASL_SSL -X sasl.mechanism=SCRAM-SHA-512
    -X "sasl.username=${shop[0]#*=}" -X "sasl.password=${shop[1]#*=}")
prints 'certificate verify failed' "${kcat[@]}" -L
kcat+=(-X ssl.ca.location=certs/ca.pem)
prints 'the username must be the ID of an enabled access key' "${kcat[@]}" -X sasl.username=shop -L
prints 'Topic authorization failed' "${kcat[@]}" -C -t orders
prints 'the caller needs sluice:UseApplication on the group' "${kcat[@]}" -G shop orders

prints 'is not authorized to perform' "${no_cert[@]}" "${shop[@]}" sluice stream create other
printf '%02000000d\n' 0 >large
prints 'a record, batch or frame is too large' sluice put orders large
seq 100000 >many
prints 'is throttling writes' sluice put orders many
for remedy in 'quota usage' 'transaction list' \
    'shard heat orders' 'stream update orders --limits off' \
    'stream update orders --record-max 10MiB' 'put orders large'; do
    check "sluice $remedy" exits 0 bash -c "sluice $remedy"
done

must "a connection" exits 0 sluice connection create files --kind files --address archive
must "a delivery" exits 0 sluice delivery create archive --from orders --to files:orders
describes() { sluice delivery describe archive | grep 'no worker has started'; }
prints 'no worker has started it yet' until_ok 20 describes
prints 'no worker that can run SQL is connected' sluice sql --remote 'SELECT 1'

must "a user for the worker" exits 0 sluice user create runner
must "its policy" exits 0 sluice policy set runner <(echo '{"Version": "2012-10-17",
    "Statement": {"Effect": "Allow", "Action": "sluice:RunJobs", "Resource": "*"}}')
must "the policy is attached" exits 0 sluice policy attach runner --user runner
must "its certificate" exits 0 sluice cert user certs runner
worker=(sluice-worker --endpoints "$native" --ca certs/ca.pem --cert certs/user-runner.pem
    --key certs/user-runner.key --metrics '' --functions off --queries off)
status_has() { sluice delivery describe "$1" | grep -- "$2"; }
"${worker[@]}" 2>>"$work/worker.log" &
worker_pid=$!
prints 'file deliveries are disabled on this worker' until_ok 20 status_has archive disabled
kill $worker_pid && wait $worker_pid

must "a source" exits 0 sluice stream create source
must "a dead-letter stream" exits 0 sluice stream create failed
must "the delivery is deleted" exits 0 sluice delivery delete archive
must "another delivery" exits 0 sluice delivery create copy --from source --to files:copy/ \
    --every 1s --require json --dead-letter failed
must "its source is deleted" exits 0 sluice stream delete source --force
prints 'does not exist' until_ok 20 status_has copy exist
"${worker[@]}" --file-directory "$work" 2>>"$work/worker.log" &
worker_pid=$!
check "the worker misses the source" \
    until_ok 20 grep -q "waiting: stream 'source': it does not exist" "$work/worker.log"
check "the source returns" exits 0 sluice stream create source
check "a bad record" exits 0 sluice put source misspelled.conf
check "the status soon recovers" until_ok 15 status_has copy '^state  *running'
names_typo() { sluice dead-letter list failed --job delivery:typo 2>&1 | grep 'jobs other than'; }
check "a misspelled --job is pointed out" until_ok 20 names_typo
kill $worker_pid && wait $worker_pid
prints 'no worker is running it' until_ok 30 status_has copy 'no worker is'

head -c 2000000 /dev/urandom | base64 -w 10000 >random
must "records that do not compress" exits 0 sluice put orders random
must "quotas" exits 0 sluice quota set --user admin --shards 1 --stored-bytes 1MiB
prints 'the shard quota of' sluice stream create other
is_full() { sluice quota usage | grep 'refusing puts'; }
check "the usage shows it" until_ok 20 is_full
prints 'the storage quota of' sluice put orders random
must "the quotas are deleted" exits 0 sluice quota delete --user admin

for n in 2 3; do
    must "node $n stops" exits 0 "$cluster" stop $n --dir "$work/c"
done
prints 'belongs to node 2, not to node 3' sluiced --config node-2/config --node-id 3
prints 'settings tls-cert, tls-key, tls-ca, tls-clients-ca' \
    sluiced --config node-2/config --tls-key missing.key
prints 'the controller has no leader' sluice stream create other
is_cut_off() { { sluice health "https://$(setting admin)" 2>&1 || true; } | grep 'cut off'; }
prints 'this node is cut off, or too few other nodes are running' until_ok 20 is_cut_off

check "the page's tables have exactly these messages" same_lines "$work/provoked" \
    <(awk -F '`' '/^\| `/ && $2 !~ /^Kafka / { print $2 }' "$repo/deploy/manual/operations/troubleshooting.md")
