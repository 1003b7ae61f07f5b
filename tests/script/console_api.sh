#!/bin/bash
# Tests the console's JSON API on one node with authentication: sign-in and sign-out, cross-site
# protection, policy permissions, requests by name, and records.
# Usage: console_api.sh [BUILD_DIRECTORY]
root=$(cd "$(dirname "$0")/../.." && pwd)
[ $# = 0 ] || export SLUICE_BUILD=$1
. "$root/tests/script/node.bash"

node_start --auth on
read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <"$work/data/administrator"
export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY

# api CALLER METHOD NAME [JSON] [CURL_OPTION...]: prints the status and writes the response to
# $work/out. CALLER is a cookie file or KEY:SECRET.
api() {
    local who=(-b "$1" -c "$1") method=$2 name=$3 body=${4:-}
    [[ $1 != *:* ]] || who=(-u "$1")
    shift $(($# < 4 ? $# : 4))
    curl -sS "${who[@]}" -o "$work/out" -D "$work/head" -w '%{http_code}' -X "$method" -H 'X-Sluice: 1' "$@" ${body:+-d "$body"} "http://$admin/api/$name"
}
# gives STATUS JQ_FILTER LABEL API_ARGUMENT...
gives() {
    local status=$1 filter=$2 what=$3 got
    shift 3
    got=$(api "$@")
    [ "$got" = "$status" ] || { fail "$what: status $got, not $status: $(cat "$work/out")"; return; }
    if jq -e "$filter" "$work/out" >/dev/null; then ok; else fail "$what: $(cat "$work/out") is not $filter"; fi
}
me=$work/me admin_key=$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY

gives 401 '.error == "UNAUTHENTICATED"' "nobody is signed in" "$me" GET session
gives 401 '.message | test("invalid access key or secret")' "a wrong secret" "$me" POST session "{\"access_key\":\"$AWS_ACCESS_KEY_ID\",\"secret\":\"x\"}"
gives 401 '.error' "a request without a session" "$me" POST stream_list '{}'
gives 200 '.user == "admin" and .auth and (.read_only | not) and .may["iam:ListUsers"]' "signing in" "$me" POST session "{\"access_key\":\"$AWS_ACCESS_KEY_ID\",\"secret\":\"$AWS_SECRET_ACCESS_KEY\"}"
grep -qi '^set-cookie: .*HttpOnly; SameSite=Strict' "$work/head" || fail "the cookie can be read or sent by others: $(cat "$work/head")"
grep -qi "^content-security-policy: default-src 'none'" "$work/head" || fail "no policy for the page's content"
gives 200 '.user == "admin" and .sql == false' "who is it, and does a worker run SQL?" "$me" GET session

got=$(curl -sS -b "$me" -o "$work/out" -w '%{http_code}' -d '{"name":"evil"}' "http://$admin/api/stream_create")
[ "$got" = 403 ] || fail "another site's page made a stream: $got"

gives 200 '.stream.name == "orders"' "a stream is made" "$me" POST stream_create '{"name":"orders","shards":2}'
gives 400 '.message | test("unknown field .shard. in StreamCreate")' "a misspelt member" "$me" POST stream_create '{"name":"x","shard":2}'
gives 400 '.message | test("line 1")' "no JSON" "$me" POST stream_create '{"name":'
gives 404 '.error == "NOT_FOUND"' "no such request" "$me" POST work_take '{}'
gives 409 '.error == "EXISTS"' "it exists" "$me" POST stream_create '{"name":"orders","shards":2}'
for _ in $(seq 100); do # waits until the stream's shards have leaders
    [ "$(api "$me" POST put '{"stream":"orders","key":"k","data":"<b>hello</b>"}')" != 200 ] || break
    sleep 0.1
done
gives 200 '.sequence | test("^[0-9]+$")' "a record is put" "$me" POST put '{"stream":"orders","key":"k","data":"{\"a\":1}"}'
gives 200 '[.records[].data] == ["<b>hello</b>", "{\"a\":1}"]' "records" "$me" POST records '{"stream":"orders","from":"oldest"}'
gives 200 '[.records[].data] == ["{\"a\":1}"]' "with a text in them" "$me" POST records '{"stream":"orders","from":"oldest","text":"\"a\""}'
gives 400 '.message | test("newest, oldest")' "from nowhere" "$me" POST records '{"stream":"orders","from":"there"}'
gives 200 '.records | length == 2' "from where an answer was" "$me" POST records "$(api "$me" POST records '{"stream":"orders","from":"oldest"}' >/dev/null; jq '{stream: "orders", shards: [.shards[] | .offset = 0]}' "$work/out")"
gives 200 '.nodes[0].disk_free > 0 and .shards == 2' "the cluster" "$admin_key" POST cluster_status

# Requests with unknown fields or invalid values are rejected and have no effect.
wrong() { gives 400 ".error == \"INVALID\" and (.message | test(\"$2\"))" "$1 with $3" "$me" POST "$1" "$3"; }
wrong records "unknown field 'limitt'" '{"stream":"orders","limitt":1}'
wrong records "'limit' must be a whole number from 1 to 1000" '{"stream":"orders","limit":"ten"}'
wrong records "'limit' must be" '{"stream":"orders","limit":5000}'
wrong records "'whole' must be true or false" '{"stream":"orders","whole":1}'
wrong records "'shards' must be a list" '{"stream":"orders","shards":["a"]}'
wrong records "unknown field 'ofset'" '{"stream":"orders","shards":[{"shard":0,"ofset":1}]}'
got=$(api "$me" POST records '{"stream":"orders","from":"oldest"}' >/dev/null; jq -c '.shards[] | select(.end > 0) | [.shard, .end]' "$work/out")
shard=$(jq '.[0]' <<<"$got") end=$(jq '.[1]' <<<"$got")
wrong records "shard $shard ends at offset $end: .* $((end + 5)) " "{\"stream\":\"orders\",\"shards\":[{\"shard\":$shard,\"offset\":$((end + 5))}]}"
gives 200 ".records == [] and .shards[0].offset == $end" "the end itself" "$me" POST records "{\"stream\":\"orders\",\"shards\":[{\"shard\":$shard,\"offset\":$end}]}"
wrong put "unknown field 'datta'" '{"stream":"orders","key":"k","datta":"x"}'
wrong put "'data' must be a string" '{"stream":"orders","key":"k","data":{"a":1}}'
wrong put "'data' is missing" '{"stream":"orders","key":"k"}'
wrong audit "'lines' must be" '{"lines":0}'
wrong may "unknown field 'ask'" '{"ask":[]}'
wrong may "unknown field 'name'" '{"asks":[{"request":"stream_delete","name":"orders"}]}'
wrong stream_reshard "'kind' is missing: SPLIT, MERGE, COUNT, PARTITIONS, KAFKA_WRITE or KAFKA_READ" '{"name":"orders"}'
wrong stream_reshard "'kind' is missing" '{"name":"orders","kind":null,"shard":0}'
wrong stream_reshard "'shard' is missing" '{"name":"orders","kind":"SPLIT"}'
wrong access_change "'kind' is missing" '{"user":"bob"}'
wrong connection_change "'change' is missing: CREATE, UPDATE or DELETE" '{"connection":{"name":"x"}}'
gives 200 '.stream.shards | length == 2' "no shard was split" "$me" POST stream_describe '{"name":"orders"}'
wrong stream_list "unknown field 'payload'" '{"payload":"x"}'
wrong job "unknown field 'line'" '{"kind":"delivery","name":"x","line":1}'
wrong job "'kind' must be delivery" '{"kind":"thing","name":"x"}'
gives 200 '.records | length == 2' "nothing was put" "$me" POST records '{"stream":"orders","from":"oldest","limit":"10"}'
gives 404 '.message | test("no such application or job")' "a kind as job_list has it" "$me" POST job '{"kind":"DELIVERY","name":"x"}'
gives 405 '.error == "INVALID" and (.message | test("must use POST"))' "a GET" "$me" GET stream_list

# A user with read-only access to the stream orders.
"$sluice" user create ann >/dev/null
ann=$("$sluice" -o json user key create ann | jq -r '.access_key + ":" + .secret')
cat >"$work/policy" <<'E2'
{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": ["kinesis:Describe*", "kinesis:Get*"], "Resource": "arn:aws:kinesis:*:*:stream/orders"}}
E2
status "a policy" 0 "$sluice" policy set look "$work/policy"
status "which she gets" 0 "$sluice" policy attach look --user ann
gives 200 '.records | length == 2' "she reads" "$ann" POST records '{"stream":"orders","from":"oldest"}'
gives 403 '.message | test("PutRecord")' "she puts nothing" "$ann" POST put '{"stream":"orders","key":"k","data":"x"}'
gives 403 '.error == "DENIED"' "and deletes nothing" "$ann" POST stream_delete '{"name":"orders"}'
gives 200 '.may == [true, true, false, false, false]' "what she may is told" "$ann" POST may \
    '{"asks":[{"request":"records","stream":"orders"},{"request":"stream_describe","message":{"name":"orders"}},{"request":"put","stream":"orders"},{"request":"stream_delete","message":{"name":"orders"}},{"request":"nothing"}]}'
gives 200 '.may == [true, true]' "the administrator may all" "$me" POST may '{"asks":[{"request":"put","stream":"orders"},{"request":"stream_delete","message":{"name":"orders"}}]}'
gives 400 '.error' "no list" "$me" POST may '{"asks":1}'

# The audit log reveals no names that the stream list hides from this user, either in its lines or
# through which lines match a search.
cat >"$work/policy" <<'E2'
{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sluice:GetAuditLog", "Resource": "*"}}
E2
gives 200 '.stream' "a stream that she has no rights to" "$me" POST stream_create '{"name":"salaries","shards":1}'
gives 409 '.error == "EXISTS"' "which fails a second time" "$me" POST stream_create '{"name":"salaries","shards":1}'
gives 403 '.error == "DENIED"' "she may not read the audit log" "$ann" POST audit
status "a policy for it" 0 "$sluice" policy set auditor "$work/policy"
status "which she gets, too" 0 "$sluice" policy attach auditor --user ann
gives 200 '[.lines[] | select(.action == "kinesis:CreateStream") | .resource | split(":")[5]] | unique == ["stream/(hidden)", "stream/orders"]' "she sees that streams were made" "$ann" POST audit
gives 200 'tostring | test("salaries") | not' "but not the name" "$ann" POST audit
gives 200 '.lines == []' "nor that there is one" "$ann" POST audit '{"text":"salaries"}'
gives 200 '.lines | length > 0' "those that she may look at are found" "$ann" POST audit '{"text":"stream/orders"}'
gives 200 '.lines | length >= 2' "who may list streams sees all" "$me" POST audit '{"text":"stream/salaries"}'

status "she is disabled" 0 "$sluice" user disable ann
gives 401 '.error' "and is nobody" "$ann" POST records '{"stream":"orders"}'
gives 200 '. == {}' "signing out" "$me" DELETE session
gives 401 '.error' "it has an end" "$me" GET session
checked console_api
