#!/bin/bash
# The last release's jobs with unknown roles, and its connections without an sslmode, keep working
# while the feature level is held. `cluster check` lists them, and they stop at level 19.
# It also lists, at every level, the restrictions that the release has stored without effect.
release=last
network=own
. "$(dirname "${BASH_SOURCE[0]}")/released.bash"

must "the network is private" [ "${own_network:-}" = yes ]
ip address add 192.0.2.1 dev lo
export AWS_EC2_METADATA_DISABLED=true
dir=$work/cluster typo=arn:aws:iam::000000000000:role/typo
old_cluster_up() { cluster=$old_cluster cluster_up "$dir" --nodes 1 --workers 0; }
must "a node of the release starts" old_cluster_up

# This database declines TLS, requests the password in clear, and records it.
/usr/bin/python3 -u - >"$work/passwords" <<'END' &
import socket
server = socket.create_server(("192.0.2.1", 5432))
while True:
    with server.accept()[0] as peer:
        try:
            while len(peer.recv(4096)) == 8:
                peer.sendall(b"N")
            peer.sendall(b"R\0\0\0\x08\0\0\0\x03")
            print(peer.recv(4096))
        except OSError:
            pass
END
started_pids+=($!)
connect() { # PROGRAM CHANGE NAME ADDRESS
    local kind=()
    [ "$2" = update ] || kind=(--kind postgres)
    SLUICE_SECRET=secret-of-$3 "$1" connection "$2" "$3" "${kind[@]}" --user u --address "$4"
}
reveals() { # NAME: a test of the connection sends its password
    local before
    before=$(grep -ac "secret-of-$1" "$work/passwords")
    exits 1 "$sluice" connection test "$1" &&
        [ "$(grep -ac "secret-of-$1" "$work/passwords")" -gt "$before" ]
}
withholds() { ! reveals "$1" && says 'does not support SSL'; }
notices() {
    "$sluice" -o json cluster check | grep -oP '(Job|Connection) \K[^ ]+(?= of account \d+ will)' | xargs
}
list_restrictions() {
    "$sluice" -o json cluster check | grep -oP 'policy=\w+|Job \S+ of account \d+ has a \K\w+' | xargs
}
set_policy() { # PROGRAM ACTION
    echo '{"Statement": [{"Effect": "Deny", "Action": "'"$2"'", "Resource": "*"}]}' >"$work/policy"
    "$1" policy set typo "$work/policy"
}
create_firehose() { # NAME MEMBERS
    curl -sS --fail-with-body --aws-sigv4 "aws:amz:$AWS_DEFAULT_REGION:firehose" \
        --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'Content-Type: application/x-amz-json-1.1' \
        -H 'X-Amz-Target: Firehose_20150804.CreateDeliveryStream' \
        -d "{\"DeliveryStreamName\": \"$1\", $2}" "$KINESIS_ENDPOINT/"
}
shows() { exits 0 "$sluice" delivery describe "$1" && says "$2"; }

did connect "$old/sluice" create remote 192.0.2.1:5432/d
did connect "$old/sluice" create fixed 192.0.2.1:5432/d
did connect "$old/sluice" create local 127.0.0.1:5432/d
did "$old/sluice" connection create web --kind http --address http://127.0.0.1:9
for name in fixed typo; do
    did "$old/sluice" delivery create $name --to http --role $typo
done
did "$old/sluice" delivery create plain --to http
did set_policy "$old/sluice" kinesis:GetRekords
did "$old/sluice" role create firehose --for delivery
did "$old/sluice" connection create search --kind opensearch --address http://127.0.0.1:9
SLUICE_SECRET=secret did "$old/sluice" connection create lake --kind s3 --user u \
    --address http://127.0.0.1:9
role='"RoleARN": "arn:aws:iam::000000000000:role/firehose"'
bucket=$role', "BucketARN": "arn:aws:s3:::lake"'
for name_port in right:9 wrong:8; do
    did create_firehose "${name_port%:*}" '"AmazonopensearchserviceDestinationConfiguration": {
        "ClusterEndpoint": "http://127.0.0.1:'"${name_port#*:}"'", "IndexName": "i", '"$role"',
        "S3Configuration": {'"$bucket"'}}'
done
did create_firehose keyed '"S3DestinationConfiguration": {'"$bucket"', "EncryptionConfiguration":
    {"KMSEncryptionConfig": {"AWSKMSKeyARN": "arn:aws:kms:us-east-1:000000000000:key/1"}}}'
did "$old/sluice" stream create rows --cleanup compact
did "$old/sluice" delivery create appends --from rows --to postgres:t --connection local
did "$old/sluice" cluster hold
did "$old_cluster" stop 1 --dir "$dir"
did "$cluster" start 1 --dir "$dir"
"$new/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --ca "$SLUICE_CA" --cert "$SLUICE_CERT" \
    --key "$SLUICE_KEY" --metrics '' --functions off >"$work/worker.log" 2>&1 &
started_pids+=($!)

check "the check lists what will stop" \
    until_prints 20 'delivery:fixed delivery:typo fixed remote delivery:appends' notices
check "a stored job still runs" until_ok 30 shows typo '^state +running'
check "and can be updated" exits 0 "$sluice" delivery update typo --every 9s
check "a stored connection still works" reveals remote
check "a new job is refused" exits 1 "$sluice" delivery create new --to http --role $typo
check "a new connection needs an sslmode" exits 1 connect "$sluice" create new 192.0.2.1:5432/d
check "as its message advises" says 'sslmode=disable'
did "$sluice" delivery update fixed --role none
exits 0 "$sluice" cluster check
check "a new address needs the secret" says "'--secret-file FILE' and an"
printf secret-of-fixed >"$work/secret"
did "$sluice" connection update fixed --secret-file "$work/secret" \
    --address '192.0.2.1:5432/d?sslmode=disable'
check "the remedies end the notices" until_prints 10 'delivery:typo remote delivery:appends' notices

did "$sluice" cluster release
check "the job stops" until_ok 30 shows typo 'stuck: .*not as its role'
check "restrictions without effect are listed" \
    until_prints 20 'policy=typo KMSEncryptionConfig ClusterEndpoint' list_restrictions
did set_policy "$sluice" kinesis:GetRecords
did "$sluice" delivery delete wrong --force
check "until they are repaired" until_prints 20 KMSEncryptionConfig list_restrictions
check "its other updates are refused" exits 1 "$sluice" delivery update typo --every 8s
check "the other jobs run" shows fixed '^state +running'
did "$sluice" role create typo --for delivery
did "$sluice" delivery update typo --role typo
check "the job continues with a role" until_ok 60 shows typo '^state +running'
check "the delivery that appends stops" until_ok 30 shows appends 'stuck: .*only appends'
did "$sluice" delivery update appends --mode append
check "it continues as advised" until_ok 60 shows appends '^state +running'
check "the stored connection requires TLS" withholds remote
did connect "$sluice" create new 192.0.2.1:5432/d
check "and so does a new one" withholds new
check "an explicit choice is kept" reveals fixed
