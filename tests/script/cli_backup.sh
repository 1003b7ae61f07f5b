#!/bin/bash
# Tests `sluice cluster backup` and `restore` from one node to another with authentication. The
# user's old access key works, the KMS key decrypts old ciphertexts, the encrypted stream can be
# written and read, and the delivery is restored with its connection. Corrupt files, wrong
# passphrases and non-empty clusters are rejected.
# Usage: cli_backup.sh [BUILD_DIRECTORY]
root=$(cd "$(dirname "$0")/../.." && pwd)
[ $# = 0 ] || export SLUICE_BUILD=$1
. "$root/tests/script/node.bash"
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_ENDPOINT_URL_S3
json() { "$sluice" -o json "$@" 2>"$work/err"; }
kms() { # OPERATION JSON
    curl -sS --aws-sigv4 aws:amz:us-east-1:kms --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H "X-Amz-Target: TrentService.$1" \
        -H 'Content-Type: application/x-amz-json-1.1' -d "$2" "http://${admin%:*}:$((${admin##*:} + 1))/"
}
analytics() { # OPERATION JSON
    curl -sS --aws-sigv4 aws:amz:us-east-1:kinesisanalytics --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H "X-Amz-Target: KinesisAnalytics_20150814.$1" \
        -H 'Content-Type: application/x-amz-json-1.1' -d "$2" "http://${admin%:*}:$((${admin##*:} + 1))/"
}
as() { # FILE, which contains "KEY SECRET"
    read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <"$1"
    export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
}

node_start --auth on
as "$work/data/administrator"
key=$(json key create --description "of orders" | jq -r .id)
status "an alias" 0 "$sluice" key alias orders "$key"
before=$(kms Encrypt "{\"KeyId\":\"alias/orders\",\"Plaintext\":\"$(echo -n hello | base64)\"}" | jq -r .CiphertextBlob)
status "the key is rotated" 0 "$sluice" key rotate "$key"
after=$(kms Encrypt "{\"KeyId\":\"$key\",\"Plaintext\":\"$(echo -n again | base64)\"}" | jq -r .CiphertextBlob)
status "a key that is disabled" 0 "$sluice" key create --description idle
"$sluice" key disable "$(json key list | jq -r '.[] | select(.description == "idle").id')" >"$work/out" 2>&1 || fail "it is not disabled: $(cat "$work/out")"
status "a stream" 0 "$sluice" stream create orders --shards 3 --retention-hours 48 --tags team=shop
status "it is encrypted" 0 "$sluice" stream encrypt orders alias/orders
status "a consumer" 0 "$sluice" consumer register orders mail
status "a user" 0 "$sluice" user create ann
status "his access key" 0 "$sluice" user key create ann
sed -n 's/^AWS_[A-Z_]*=//p' "$work/out" | paste -sd ' ' >"$work/ann"
echo '{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["kinesis:*","kms:*"],"Resource":"*"}}' >"$work/policy"
status "a policy" 0 "$sluice" policy set streams "$work/policy"
status "which he gets" 0 "$sluice" policy attach streams --user ann
status "a connection" 0 env SLUICE_SECRET=press-no-button "$sluice" connection create store --kind s3 --address http://127.0.0.1:1 --user me
status "a delivery" 0 "$sluice" delivery create logs --from orders --to s3://bucket/logs/ --connection store
mkdir "$work/code"
head -c 600000 /dev/urandom >"$work/code/model"
echo 'def handler(event, context): return event' >"$work/code/app.py"
echo 'TOKEN=open-sesame' >"$work/environment"
status "a function" 0 "$sluice" function create echo --runtime python3.12 --handler app.handler --folder "$work/code" --env-file "$work/environment"
code=$(json function describe echo | jq -r .code_sha256)
status "a mapping" 0 "$sluice" mapping create calls --from orders --function echo

text=$(printf -- '-- %050000d' 0) # above the size limit of other jobs
same "a query" sums "$(analytics CreateApplication "{\"ApplicationName\":\"sums\",\"ApplicationCode\":\"$text\"}" | jq -r .ApplicationSummary.ApplicationName)"

echo '{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sluice:RunJobs","Resource":"*"}}' >"$work/run-jobs"
create_worker() {
    "$sluice" user create worker && "$sluice" policy set run-jobs "$work/run-jobs" &&
        "$sluice" policy attach run-jobs --user worker
}
status "the workers' user" 0 create_worker

echo 'correct horse battery' >"$work/phrase"
echo 'incorrect horse battery' >"$work/wrong"
status "a short passphrase" 1 env SLUICE_SECRET=short "$sluice" cluster backup "$work/kept"
told "what is needed" "at least 12 characters"
status "a backup" 0 "$sluice" cluster backup "$work/kept" --passphrase-file "$work/phrase"
file=$(cat "$work/out")
same "there is one file, for its owner alone" "600 $file" "$(stat -c '%a %n' "$work/kept"/*)"
for secret in press-no-button open-sesame "$(cut -d' ' -f2 "$work/ann")" orders; do
    grep -qaF -- "$secret" "$file" && fail "'$secret' can be read in the file"
done
grep -q 'sluice:Backup' "$work/data/audit"/* || fail "the audit log does not name the backup"
as "$work/ann"
status "ann may not make one" 1 "$sluice" cluster backup "$work/kept" --passphrase-file "$work/phrase"
told "why" "sluice:Backup"
as "$work/data/administrator"

restore() { "$sluice" cluster restore "$@"; }
status "a wrong passphrase" 1 restore "$file" --passphrase-file "$work/wrong" --dry-run
told "that it is wrong" "wrong passphrase"
cp "$file" "$work/damaged"
printf X | dd of="$work/damaged" bs=1 seek=300 conv=notrunc status=none
status "a damaged file" 1 restore "$work/damaged" --passphrase-file "$work/phrase" --dry-run
told "that it is damaged" "damaged"
head -c 500 "$file" >"$work/damaged"
status "half a file" 1 restore "$work/damaged" --passphrase-file "$work/phrase" --dry-run
told "that it is incomplete" "incomplete"
status "what is in it" 0 restore "$work/kept" --passphrase-file "$work/phrase" --dry-run
for thing in 'stream *orders' 'user *ann' 'policy *streams' 'connection *store' 'job *delivery:logs' 'job *mapping:calls' 'job *query:sums' 'code *echo' "key *$key"; do
    told "it is listed" "$thing"
done
status "into a cluster with streams" 1 restore "$work/kept" --passphrase-file "$work/phrase"
told "why not" "not empty"

# Another cluster.
kill $node && wait $node 2>/dev/null
mv "$work/data" "$work/old"
node_start --auth on
as "$work/data/administrator"
status "it has its workers' user" 0 create_worker
status "and one for monitoring" 0 "$sluice" user create prometheus
status "into an empty cluster" 0 restore "$work/kept" --passphrase-file "$work/phrase"
status "but once" 1 restore "$work/kept" --passphrase-file "$work/phrase"
told "why" "not empty"
same "the stream's settings" '["orders",3,48,"alias/orders"]' "$(json stream describe orders | jq -c '[.name, .open_shards // (.shards | length), .retention_hours, .key]')"
same "the consumer" '["mail"]' "$(json consumer list orders | jq -c 'map(.name)')"
same "the keys' states" '["DISABLED idle","ENABLED of orders"]' "$(json key list | jq -c '[.[] | select(.own | not) | .status + " " + .description] | sort')"
same "the delivery" '["orders","s3://bucket/logs/"]' "$(json delivery describe logs | jq -c '[.from, .to]')"
same "its connection" '["store","me"]' "$(json connection describe store | jq -c '[.name, .user]')"
same "the function with its code and environment" "[\"$code\",\"open-sesame\"]" "$(json function describe echo | jq -c '[.code_sha256, .environment.TOKEN]')"
same "the mapping" '["orders","echo"]' "$(json mapping describe calls | jq -c '[.from, .function]')"
same "the query" "$text" "$(json query describe sums | jq -r .text)"
same "no trace of the work" '["administrator","run-jobs","streams"]' "$(json policy list | jq -c 'sort')"
as "$work/ann"
status "ann signs in, and puts" 0 "$sluice" put orders - < <(echo fresh)
same "the record is there" fresh "$("$sluice" get orders 2>"$work/err")"
same "the key opens what it encrypted" hello "$(kms Decrypt "{\"CiphertextBlob\":\"$before\"}" | jq -r .Plaintext | base64 -d)"
same "by its second version, too" again "$(kms Decrypt "{\"CiphertextBlob\":\"$after\"}" | jq -r .Plaintext | base64 -d)"

# Simulate a restore that was interrupted before it created the user.
as "$work/data/administrator"
mark=restore-$(tail -c 32 "$file" | head -c 8 | od -An -tx1 | tr -d ' \n')
status "the mark of a restore" 0 "$sluice" policy set "$mark" "$work/policy"
status "no user" 0 "$sluice" user delete ann --force
status "it goes on" 0 restore "$file" --passphrase-file "$work/phrase"
status "and is over" 1 "$sluice" policy show "$mark"
as "$work/ann"
same "ann signs in again" fresh "$("$sluice" get orders 2>"$work/err")"

checked "sluice cluster backup and restore"
