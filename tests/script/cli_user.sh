#!/bin/bash
# Users, access keys and policies by the command against one real node that lets everybody in: made, changed, taken away; what cannot be done is told.
# Then the node asks who clients are: the first administrator is there, with credentials in a file that only its owner reads.
# Usage: cli_user.sh (programs of $SLUICE_BUILD, default build/)
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/node.bash"
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
# field USER EXPRESSION: of its description, u
field() { "$sluice" -o json user describe "$1" | python3 -c "import json, sys; u = json.load(sys.stdin); print($2)"; }

node_start --auth off

# Users and their access keys.
status "a user is created" 0 "$sluice" user create ann
status "a second one of that name is not" 1 "$sluice" user create ann
told "why" "user ann already exists"
status "nor one with a blank" 1 "$sluice" user create "ann b"
status "an access key" 0 "$sluice" user key create ann
same "it is told with its secret, as variables" "AWS_ACCESS_KEY_ID=20 AWS_SECRET_ACCESS_KEY=40" \
    "$(awk -F= '{ print $1 "=" length(substr($0, length($1) + 2)) }' "$work/out" | paste -sd ' ')"
first=$(sed -n 's/^AWS_ACCESS_KEY_ID=//p' "$work/out")
secret=$(sed -n 's/^AWS_SECRET_ACCESS_KEY=//p' "$work/out")
status "another one" 0 "$sluice" -o json user key create ann
second=$(python3 -c 'import json, sys; print(json.load(sys.stdin)["access_key"])' <"$work/out")
status "no third one" 1 "$sluice" user key create ann
told "why" "2 access keys"
status "one is disabled" 0 "$sluice" user key disable ann "$first"
same "that is told" "False True" "$(field ann '*[k["enabled"] for k in u["keys"]]')"
status "and the other one deleted" 0 "$sluice" user key delete ann "$second"
status "it is gone" 1 "$sluice" user key enable ann "$second"
told "which" "no access key $second"
status "nobody tells the secret again" 0 "$sluice" -o json user describe ann
if grep -qF -- "$secret" "$work/out"; then fail "the secret is told again"; else ok; fi
if grep -rqF -- "$secret" "$work/data" "$work/log"; then fail "the secret is on the disk"; else ok; fi

# Policies.
echo '{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "kinesis:*", "Resource": "*"}}' >"$work/policy"
status "a policy" 0 "$sluice" policy set streams "$work/policy"
status "one that is none" 1 "$sluice" policy set wrong - <<<'{"Version": "2012-10-17", "Statement": {"Effect": "Perhaps", "Action": "*", "Resource": "*"}}'
told "why" "policy wrong: .*Effect"
status "one of 32 KiB and a line's end" 0 "$sluice" policy set large <(printf '%-32768s\n' "$(cat "$work/policy")")
status "no larger one" 1 "$sluice" policy set larger <(printf '%-32769s\n' "$(cat "$work/policy")")
same "it is shown as it was given" "$(cat "$work/policy")" "$("$sluice" policy show streams)"
status "it is attached" 0 "$sluice" policy attach streams --user ann
status "and to an endpoint" 0 "$sluice" policy attach streams --private-endpoint team
status "to one of both" 2 "$sluice" policy attach streams
status "one that does not exist is not" 1 "$sluice" policy attach wrong --user ann
told "which" "no policy wrong"
same "who has it is told" "['ann'] ['team']" "$("$sluice" -o json policy show streams | python3 -c 'import json, sys; p = json.load(sys.stdin); print(p["users"], p["endpoints"])')"
status "what is attached stays" 1 "$sluice" policy delete streams
told "why" "attached to ann"
status "a user who has something stays" 1 "$sluice" user delete ann
told "why" "access keys"
status "unless it is taken away" 0 "$sluice" user delete ann --force
status "the endpoint's goes" 0 "$sluice" policy detach streams --private-endpoint team
status "now the policy goes" 0 "$sluice" policy delete streams
status "nobody of that name is left" 1 "$sluice" user describe ann
told "who" "no user ann"

# Accounts are apart.
status "a user of another account" 0 "$sluice" user create bob --account 111122223333
same "he is there alone" "bob" "$("$sluice" user list --account 111122223333 | awk 'NR > 1 { print $1 }')"
same "and not here" "" "$("$sluice" user list | awk 'NR > 1 { print $1 }')"

# The first administrator.
kill "$node" && wait "$node"
node_start --auth on
for _ in $(seq 50); do grep -q "created the cluster's first user" "$work/log" && break; sleep 0.1; done
read -r id secret <"$work/data/administrator"
same "his credentials are in a file" "20 40" "${#id} ${#secret}"
same "that nobody else reads" 600 "$(stat -c %a "$work/data/administrator")"
if grep -qF -e "$id" -e "$secret" "$work/log"; then fail "the log tells the credentials"; else ok; fi

# Credentials of one's own, in a file that Windows saved.
kill "$node" && wait "$node"
rm -r "$work/data"
printf '\xef\xbb\xbfOWNKEY 0123456789abcdef\r\n' >"$work/own"
node_start --auth on --administrator "$work/own"
for _ in $(seq 50); do grep -q "created the cluster's first user" "$work/log" && break; sleep 0.1; done
status "he is let in" 0 env AWS_ACCESS_KEY_ID=OWNKEY AWS_SECRET_ACCESS_KEY=0123456789abcdef "$sluice" user list

checked cli_user
