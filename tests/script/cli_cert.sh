#!/bin/bash
# Certificates by the command, judged by OpenSSL's own: whom they prove, what is refused, a rotation of the authorities, revocation; files are kept unless told.
# Usage: cli_cert.sh (programs of $SLUICE_BUILD, default build/)
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
sluice=${SLUICE_BUILD:-$root/build}/sluice
unset "${!SLUICE_@}"
work=$(mktemp -d)
server=
. "$root/tests/script/checks.bash"
trap '[ -z "$server" ] || kill "$server"; rm -rf "$work"' EXIT
# good FILE AUTHORITIES [OPTION...]: OpenSSL takes the certificate, by the authorities and their revocation lists
good() { openssl verify -x509_strict -crl_check -CAfile "$2" "${@:3}" "$1"; }
field() { "$sluice" -o json cert show "$1" | jq -r ".$2"; }
# days FILE: how long it is good in all
days() { "$sluice" -o json cert show "$1" | jq '((.until | fromdate) - (.from | fromdate)) / 86400 | floor'; }
d=$work/certs

# ---- authorities ----
status "authorities are made" 0 "$sluice" cert authority "$d"
same "keys are for their owner alone" "600 600" "$(stat -c %a "$d/ca.key" "$d/clients-ca.key" | xargs)"
same "so is the folder" 700 "$(stat -c %a "$d")"
same "ten years" 3650 "$(days "$d/ca.pem")"
same "an empty revocation list" "No Revoked Certificates." "$(openssl crl -in "$d/ca.pem" -noout -text | grep Revoked)"
cp "$d/ca.key" "$work/ca.key"
status "they are not made twice" 1 "$sluice" cert authority "$d"
told "and what can be done" "--renew"
same "the key is the same" "" "$(cmp "$d/ca.key" "$work/ca.key")"
rm "$d"/clients-ca.*
status "what an interrupted command left out is made" 0 "$sluice" cert authority "$d"
same "and nothing else" "" "$(cmp "$d/ca.key" "$work/ca.key")"
mv "$d/ca.pem" "$work/ca.pem"
status "a key without its authority is not overwritten" 1 "$sluice" cert authority "$d"
mv "$work/ca.pem" "$d/ca.pem"

# ---- nodes ----
status "a node's certificate" 0 "$sluice" cert node "$d" 7 a.example,10.1.2.3,fd00::7
n=$d/node-7.pem
status "is good for a server" 0 good "$n" "$d/ca.pem" -purpose sslserver -verify_hostname a.example
status "and for a client" 0 good "$n" "$d/ca.pem" -purpose sslclient -verify_ip 10.1.2.3
status "also by IPv6" 0 good "$n" "$d/ca.pem" -verify_ip fd00::7
status "also on its own machine" 0 good "$n" "$d/ca.pem" -verify_hostname localhost
status "not for another host" 2 good "$n" "$d/ca.pem" -verify_hostname b.example
status "not from the users' authority" 2 good "$n" "$d/clients-ca.pem"
openssl x509 -in "$n" -noout -text >"$work/text"
for text in URI:sluice:node:7, "ASN1 OID: prime256v1" "Signature Algorithm: ecdsa-with-SHA256" CA:FALSE; do
    same "it says $text" 0 "$(grep -q -- "$text" "$work/text"; echo $?)"
done
same "the key is its own" "$(openssl x509 -in "$n" -noout -pubkey)" "$(openssl pkey -in "$d/node-7.key" -pubout)"
same "and for its owner alone" 600 "$(stat -c %a "$d/node-7.key")"
for wrong in "0 h" "65536 h" "x h" "1 h:4570" "1 1.2.3" "1 a,,b" "1 -x"; do
    # shellcheck disable=SC2086
    status "refused: $wrong" 2 "$sluice" cert node "$d" -- $wrong
done
serial=$(field "$n" serial)
status "it is not overwritten" 1 "$sluice" cert node "$d" 7 a.example
status "it is kept while it is good" 0 "$sluice" cert node "$d" 7 a.example,10.1.2.3,fd00::7 --if-needed
same "the same one" "$serial" "$(field "$n" serial)"
status "with another host it is made anew" 0 "$sluice" cert node "$d" 7 b.example --if-needed
status "for that host" 0 good "$n" "$d/ca.pem" -verify_hostname b.example
status "it can be replaced" 0 "$sluice" cert node "$d" 7 b.example --force --from "$(date -u -d '-9 days' +%FT%TZ)" --days 10
serial=$(field "$n" serial)
status "near its end it is made anew" 0 "$sluice" cert node "$d" 7 b.example --if-needed
same "as good as a new one" 365 "$(days "$n")"

# ---- users ----
status "a user's certificate" 0 "$sluice" cert user "$d" Ann.B@example --account 123456789012
u=$d/user-Ann.B@example.pem
status "is good for a client" 0 good "$u" "$d/clients-ca.pem" -purpose sslclient
status "not for a server" 2 good "$u" "$d/clients-ca.pem" -purpose sslserver
status "not from the nodes' authority" 2 good "$u" "$d/ca.pem"
same "it names him" '["sluice:user:123456789012:Ann.B@example"]' "$("$sluice" -o json cert show "$u" | jq -c .names)"
status "no name with a slash" 2 "$sluice" cert user "$d" ../x
status "no short account" 2 "$sluice" cert user "$d" x --account 12

# ---- times ----
status "one that has expired" 0 "$sluice" cert user "$d" old --from 2020-01-01 --days 2
status "is told by the exit status" 1 "$sluice" cert show "$d/user-old.pem"
told "and in words" "expired"
status "one that begins later" 0 "$sluice" cert user "$d" new --from "$(date -u -d '+2 days' +%F)"
status "is told as well" 1 "$sluice" cert show "$d/user-new.pem"
told "in words" "not yet valid"
status "none outlives its authority" 0 "$sluice" cert user "$d" long --days 9000
same "it ends with it" "$(field "$d/clients-ca.pem" until)" "$(field "$d/user-long.pem" until)"

# ---- rotation of the authorities ----
cp "$n" "$work/node-7.pem"
status "nothing to retire yet" 1 "$sluice" cert authority "$d" --retire
status "new authorities beside the old ones" 0 "$sluice" cert authority "$d" --renew
status "certificates of the old ones stay good" 0 good "$n" "$d/ca.pem"
status "also users'" 0 good "$u" "$d/clients-ca.pem"
status "a third generation has to wait" 1 "$sluice" cert authority "$d" --renew
status "the old ones are needed still" 1 "$sluice" cert authority "$d" --retire
told "by whom" "still signed by the old CA"
status "the node gets one of the new authority" 0 "$sluice" cert node "$d" 7 b.example --if-needed
status "which is good" 0 good "$n" "$d/ca.pem"
status "users' certificates are given up" 0 "$sluice" cert authority "$d" --retire --force
status "the node's is good" 0 good "$n" "$d/ca.pem"
status "the old one is not" 2 good "$work/node-7.pem" "$d/ca.pem"
same "one authority is left, with its list and key" "1 1 1" "$(grep -c 'BEGIN CERT' "$d/ca.pem") $(grep -c 'BEGIN X509 CRL' "$d/ca.pem") $(grep -c BEGIN "$d/ca.key")"

# ---- revocation ----
for i in 1 2 3 4; do "$sluice" cert node "$d" $i "h$i" 2>/dev/null; done
for i in 1 2 3 4; do "$sluice" cert revoke "$d" "$d/node-$i.pem" 2>/dev/null & done
wait
for i in 1 2 3 4; do
    status "node $i's is revoked, all at the same time" 2 good "$d/node-$i.pem" "$d/ca.pem"
    told "as such" "certificate revoked"
done
status "another one is not" 0 good "$n" "$d/ca.pem"
status "twice is no harm" 0 "$sluice" cert revoke "$d" "$d/node-1.pem"
same "it is on the list once" 4 "$(openssl crl -in "$d/ca.pem" -noout -text | grep -c 'Serial Number')"
status "it is shown" 1 "$sluice" cert show "$d/node-1.pem"
told "as revoked" "revoked  *yes"
status "it is made anew" 0 "$sluice" cert node "$d" 1 h1 --if-needed
status "and good" 0 good "$d/node-1.pem" "$d/ca.pem"
# What was replaced can still be used, by whoever has it.
status "a user's certificate" 0 "$sluice" cert user "$d" eve
cp "$d/user-eve.pem" "$work/eve1.pem"
status "another user, whose name goes on" 0 "$sluice" cert user "$d" eve.b
"$sluice" cert user "$d" eve.b --force 2>/dev/null
status "it is replaced" 0 "$sluice" cert user "$d" eve --force
cp "$d/user-eve.pem" "$work/eve2.pem"
status "and again" 0 "$sluice" cert user "$d" eve --force --days 1 --from "$(date -u -d '-2 days' +%FT%TZ)"
status "an expired one, too" 0 "$sluice" cert user "$d" eve --if-needed
status "the old ones are good" 0 good "$work/eve1.pem" "$d/clients-ca.pem"
same "and kept while they are" 2 "$(find "$d" -name 'user-eve.*.old' ! -name 'user-eve.b.*' | wc -l)"
status "one of them is revoked alone" 0 "$sluice" cert revoke "$d" "$d/user-eve.$(field "$work/eve1.pem" serial).old"
status "it is refused" 2 good "$work/eve1.pem" "$d/clients-ca.pem"
status "the next one is not" 0 good "$work/eve2.pem" "$d/clients-ca.pem"
status "the user is revoked" 0 "$sluice" cert revoke "$d" "$d/user-eve.pem"
status "with what he has now" 2 good "$d/user-eve.pem" "$d/clients-ca.pem"
status "and what he had before" 2 good "$work/eve2.pem" "$d/clients-ca.pem"
same "nobody else is" 3 "$(openssl crl -in "$d/clients-ca.pem" -noout -text | grep -c 'Serial Number')"
status "a stranger's cannot be revoked" 1 "$sluice" cert revoke "$d" "$work/node-7.pem"
status "nor an authority" 1 "$sluice" cert revoke "$d" "$d/ca.pem"
mv "$d/ca.key" "$work/away"
status "without the authority's key nothing is signed" 1 "$sluice" cert node "$d" 9 h9
told "and why" "does not contain the private key"
mv "$work/away" "$d/ca.key"

# ---- a server's ----
port=$((20000 + RANDOM % 9000))
openssl s_server -accept 127.0.0.1:$port -cert "$n" -key "$d/node-7.key" -tls1_3 -www >/dev/null 2>&1 &
server=$!
for _ in $(seq 50); do
    "$sluice" -o json cert show 127.0.0.1:$port --ca "$d/ca.pem" >"$work/out" 2>"$work/err" && break
    sleep 0.05
done
same "what a server shows" "$(field "$n" serial) true false" "$(jq -r '"\(.serial) \(.trusted) \(.revoked)"' "$work/out")"
status "where nobody listens" 1 "$sluice" cert show 127.0.0.1:1
told "that is told" "Connection refused"

# ---- all at once ----
certs=$root/deploy/certs
if [ -x "$root/build/sluice" ]; then
    c=$work/cluster
    status "certificates of a cluster" 0 "$certs" "$c" --node 1=h1 --node 2=h2,10.0.0.2 --user ann
    status "are good" 0 good "$c/node-2.pem" "$c/ca.pem" -verify_ip 10.0.0.2
    before=$(cat "$c"/*.pem "$c"/*.key | sha256sum)
    status "a node more" 0 "$certs" "$c" --node 1=h1 --node 2=h2,10.0.0.2 --node 3=h3 --user ann
    rm "$c"/node-3.*
    same "changes nothing that was there" "$before" "$(cat "$c"/*.pem "$c"/*.key | sha256sum)"
    status "wrong usage" 2 "$certs" "$c" --node h1
fi

checked cli_cert
