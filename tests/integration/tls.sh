#!/bin/bash
# Three real nodes with TLS: who is refused on the native port and why, told in the node's log; and certificates, authorities and revocations that change while records are put.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"

certs=$work/certs
"$sluice" cert authority "$certs" 2>/dev/null
must "certificates of nodes" bash -c 'for n in 1 2 3; do "$1" cert node "$2" $n 127.0.0.1 2>/dev/null || exit 1; done' sh "$sluice" "$certs"
must "and of a user" exits 0 "$sluice" cert user "$certs" ann

free_ports
native() { printf '127.0.0.1:%s' $((ports_base + 3 * $1 - 3)); }
members="1=$(native 1),2=$(native 2),3=$(native 3)"
pids=()
for n in 1 2 3; do
    mkdir "$work/node-$n"
    (
        cd "$work/node-$n"
        exec "$sluiced" --node-id $n --cluster "$members" --listen "$(native $n)" --kinesis "" --admin "127.0.0.1:$((ports_base + 3 * n - 2))" --limits off --auth off \
            --tls on --tls-cert "$certs/node-$n.pem" --tls-key "$certs/node-$n.key" --tls-ca "$certs/ca.pem" --tls-clients-ca "$certs/clients-ca.pem" >log 2>&1 </dev/null
    ) &
    pids+=($!)
    started_pids+=($!)
done
ready() { for n in 1 2 3; do http_ready "127.0.0.1:$((ports_base + 3 * n - 2))" || return 1; done; }
must "three nodes with TLS are ready" until_ok 20 ready
export SLUICE_ENDPOINTS SLUICE_CA=$certs/ca.pem
SLUICE_ENDPOINTS=$(native 1),$(native 2),$(native 3)
must "a client creates a stream" exits 0 "$sluice" stream create s --shards 3

# ---- who is refused ----
log=$work/node-1/log
hello() { python3 "$repo/tests/integration/hello.py" "$(native 1)" "$@"; }
# answers WHAT PATTERN WHO [OPTION...]
answers() {
    local what=$1 pattern=$2 got
    shift 2
    got=$(hello "$@")
    check "$what: $got" grep -qE "$pattern" <<<"$got"
}
as() { printf -- '--ca\n%s\n--cert\n%s.pem\n--key\n%s.key\n' "$certs/ca.pem" "$1" "$1"; }
# refused WHAT REASON WHO CERTIFICATE: closed by the node or refused, and its log says why
refused() {
    local before after args
    before=$(wc -l <"$log")
    mapfile -t args < <(as "$4")
    answers "$1 is refused" '^(closed|refused)' "$3" "${args[@]}"
    after=$(tail -n +$((before + 1)) "$log")
    check "  and logged: $2" grep -qiE "$2" <<<"$after"
}
mapfile -t second < <(as "$certs/node-2")
mapfile -t ann < <(as "$certs/user-ann")
answers "a client without a certificate" '^taken' client --ca "$certs/ca.pem"
answers "a user" '^taken' client "${ann[@]}"
answers "a node" '^taken' 2 "${second[@]}"
answers "plain text gets no answer" '^closed' client
answers "a node without a certificate is none" '^(closed|refused)' 2 --ca "$certs/ca.pem"
speaks() { openssl s_client -connect "$(native 1)" -CAfile "$certs/ca.pem" -verify_return_error "-$1" </dev/null >"$work/out" 2>&1; }
check "TLS 1.3 is spoken" speaks tls1_3
check "with the fastest suite" grep -q TLS_AES_128_GCM_SHA256 "$work/out"
check "the node logs its cipher implementation" grep -qE 'AES-GCM uses (ipsec-mb|OpenSSL) ' "$log"
speaks tls1_2 && failed "TLS 1.2 is refused" || pass "TLS 1.2 is refused"

bad=$work/bad
mkdir "$bad"
cp "$certs"/*ca.* "$bad"
"$sluice" cert node "$bad" 2 127.0.0.1 --from 2020-01-01 --days 1 2>/dev/null
"$sluice" cert node "$bad" 3 127.0.0.1 --from "$(date -u -d '+2 days' +%F)" 2>/dev/null
"$sluice" cert authority "$work/strange" 2>/dev/null
"$sluice" cert node "$work/strange" 2 127.0.0.1 2>/dev/null
mkdir "$work/swapped" # the users' authority signs a node's name
cp "$certs/clients-ca.pem" "$work/swapped/ca.pem"
cp "$certs/clients-ca.key" "$work/swapped/ca.key"
"$sluice" cert node "$work/swapped" 2 127.0.0.1 2>/dev/null
refused "a stranger's certificate" 'the certificate of node 2: .*issuer' 2 "$work/strange/node-2"
refused "one that has expired" 'the certificate of node 2: .*expired' 2 "$bad/node-2"
refused "one that begins later" 'the certificate of node 3: .*not yet valid' 3 "$bad/node-3"
refused "another node's" 'node 3 but has the certificate of node 2' 3 "$certs/node-2"
refused "a user's as a node's" 'node 2 but has no node certificate' 2 "$certs/user-ann"
refused "a node's name from the users' authority" 'the certificate of node 2: .*issuer' 2 "$work/swapped/node-2"

# A node that is down is named after the one that refuses us: that cause is the true one.
"$sluice" cert user "$work/strange" ann 2>/dev/null
stranger() {
    echo x | SLUICE_ENDPOINTS=127.0.0.1:9,$(native 1) SLUICE_CERT=$work/strange/user-ann.pem SLUICE_KEY=$work/strange/user-ann.key "$sluice" put s --timeout 2
}
check "put with a stranger's certificate fails" exits 1 stranger
check "  and names the certificate first" says "cannot reach the node .127[.0-9:]+: TLS: the node rejected this client's certificate"

# ---- certificates change while records are put ----
renewed() { kill -HUP "${pids[@]}"; } # they would look for themselves within seconds
# Every node shows what now lies in its file.
shown() {
    local n
    for n in 1 2 3; do
        [ "$("$sluice" -o json cert show "$(native $n)" | jq -r .serial)" = "$("$sluice" -o json cert show "$certs/node-$n.pem" | jq -r .serial)" ] || return 1
    done
}
# Lines without an end until $work/enough is there.
lines() { local i=0; while [ ! -e "$work/enough" ]; do printf '%s line %s\n' "$1" $((i += 1)); [ $((i % 20)) -ne 0 ] || sleep 0.01; done | tee "$work/$1"; }
put_end() { touch "$work/enough"; wait $putting || { cat "$work/put.err"; return 1; }; }

lines put | SLUICE_CERT=$certs/user-ann.pem SLUICE_KEY=$certs/user-ann.key "$sluice" put s 2>"$work/put.err" & putting=$!
for n in 1 2 3; do "$sluice" cert node "$certs" $n 127.0.0.1 --force 2>/dev/null; done
renewed
check "renewed certificates are used" until_ok 12 shown
check "new authorities beside the old ones" exits 0 "$sluice" cert authority "$certs" --renew
renewed
answers "certificates of the old ones are still good" '^taken' 2 "${second[@]}"
cp "$certs"/node-2.* "$work"
for n in 1 2 3; do "$sluice" cert node "$certs" $n 127.0.0.1 --if-needed 2>/dev/null; done
"$sluice" cert user "$certs" ann --if-needed 2>/dev/null
renewed
check "certificates of the new authority are used" until_ok 12 shown
check "the old authorities are retired" exits 0 "$sluice" cert authority "$certs" --retire --force
renewed
old_is_refused() { hello 2 --ca "$certs/ca.pem" --cert "$work/node-2.pem" --key "$work/node-2.key" | grep -qE '^(closed|refused)'; }
check "their certificates are refused" until_ok 12 old_is_refused
whole() { "$sluice" -o json cluster status 2>/dev/null | jq -e '.under_replicated == 0 and .shards_without_leader == 0 and all(.nodes[]; .state == "alive")' >/dev/null; }
check "the nodes have links by certificates that none of them began with" until_ok 15 whole
check "one client put through all of that, and no record failed" put_end

"$sluice" cert node "$certs" 4 127.0.0.1 2>/dev/null
mapfile -t fourth < <(as "$certs/node-4")
answers "a further node" '^taken' 4 "${fourth[@]}"
cp "$certs/node-1.pem" "$work/node-1.pem"
echo 'half of a certificate' >"$certs/node-1.pem" # which must not hold up what follows
check "its certificate is revoked" exits 0 "$sluice" cert revoke "$certs" "$certs/node-4.pem"
renewed
fourth_is_refused() { hello 4 "${fourth[@]}" | grep -qE '^(closed|refused)'; }
check "it is refused" until_ok 12 fourth_is_refused
logged() { fourth_is_refused && grep -q 'the certificate of node 4: .*revoked' "$log"; }
check "  and logged" until_ok 15 logged # not at once: the log takes so many refusals a second
check "  by a node whose own certificate cannot be read" grep -q 'cannot use the renewed certificate; keeping the old one' "$log"

# ---- one that begins soon ----
rm "$certs/node-1.pem"
must "node 1 gets a certificate that is not valid yet" exits 0 "$sluice" cert node "$certs" 1 127.0.0.1 --force --from "$(date -u -d '+15 seconds' +%FT%TZ)"
check "it is taken when it is" until_ok 40 shown

check "all that was put is there" exits 0 "$sluice" get s
check "  once" cmp <(sort "$work/out") <(sort "$work/put")
leaders() { "$sluice" -o json shard list s | jq '.[].leader'; }
leads_nothing() { leaders | grep -q . && ! leaders | grep -qx "$1"; }
# The controller's next leader cannot get a new connection, and thus no report, from this node.
expiring=$("$sluice" -o json cluster status | jq .controller_leader)
# A loaded node may read the file only after it has expired, and then keeps the old certificate.
expire() {
    "$sluice" cert node "$certs" "$expiring" 127.0.0.1 --force --days 1 \
        --from $(($(date +%s) - 86400 + 3)) 2>/dev/null
    kill -HUP "${pids[expiring - 1]}"
    until_ok 10 leads_nothing "$expiring"
}
check "a node whose certificate has expired hands its shards over" until_ok 30 expire
check "  and a new client writes to all of them" exits 0 "$sluice" put s <<<"$(seq 100)"
is_reported_as_expired() {
    # The finding node_down would come first.
    jq -e '.findings[0].kind == "certificate_expired"' <<<"$("$sluice" -o json cluster check)"
}
check "  and the check names the certificate" until_ok 20 is_reported_as_expired
check "no node was started anew" kill -0 "${pids[@]}"
