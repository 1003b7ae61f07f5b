#!/bin/bash
# Runs the commands of the manual's production.md, with the real HAProxy and keepalived. Then loses
# and replaces a machine, follows upgrade.md, and restores the backup.
# Each machine has its own network, host name, /etc and /var/lib, and resolves its own name to
# 127.0.1.1, as Debian does.
# install_machine stands in for apt, systemctl, ssh and scp; packages.sh tests the real packages.
if [ "${1:-}" != inside ]; then
    unshare --net --mount --uts true || { echo "skipped: namespaces are forbidden"; exit 77; }
    exec unshare --net --mount "$0" inside
fi
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"
unset "${!AWS_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY SSL_CERT_{FILE,DIR} CURL_CA_BUNDLE
export AWS_EC2_METADATA_DISABLED=true AWS_{CONFIG,SHARED_CREDENTIALS}_FILE=/dev/null
manual=$repo/deploy/manual
until_pause_s=0.5

# block TEXT [PAGE]: prints the page's first code block that contains the text.
block() {
    awk -v text="$1" '/^```/ { if (found = inside && index(block, text)) exit
            inside = !inside; block = ""; next }
        { block = block $0 "\n" }
        END { print found ? block : "false" }' "$manual/${2:-install/production.md}"
}
on() { exits "${3:-0}" /run/bin/ssh "root@$1.example" "$2"; } # MACHINE COMMANDS [STATUS]
has_line() { grep -qF -- "$2" "$work/$1/log"; } # MACHINE TEXT

# admin, shop COMMANDS [STATUS]: run the commands on the machine $client, as that user.
client=a
admin() { on "$client" "$(block SLUICE_ENDPOINTS | grep ^export)"$'\n'"$1" "${2:-0}"; }
shop() { on "$client" "$(block put-record | grep ^export)"$'\n'"$1" "${2:-0}"; }
printed_ids() { jq .id "$work/out" | sort -n | xargs; }
ids() { admin "sluice get $1" && printed_ids; } # STREAM

duckdb=$("$repo/client/query/library" "$repo/build-duckdb")
mount -t tmpfs -o mode=755 none /run
mkdir /run/bin /run/build /run/machines
mount --bind "$build" /run/build
touch /run/libduckdb.so
mount --bind "$duckdb" /run/libduckdb.so
for program in apt systemctl ssh scp; do
    ln -s "$repo/tests/integration/install/install_machine" /run/bin/$program
done
install /run/bin/systemctl /run/systemctl
mount --bind /run/systemctl /usr/bin/systemctl # keepalived needs this path, and root as its owner
export PATH=/run/bin:/run/build:/usr/sbin:/usr/bin INSTALL_WORK=$work
export SLUICE_DUCKDB=/run/libduckdb.so
must "the programs of 'deploy/packages test long' are installed" hash haproxy keepalived kcat aws
ip link add bridge address 02:00:00:00:00:20 type bridge mcast_snooping 0
ip address add 10.0.0.20/24 dev bridge
ip link set bridge up

must "s3.example has a certificate" exits 0 openssl req -x509 -newkey ec -nodes \
    -pkeyopt ec_paramgen_curve:P-256 -subj /CN=s3.example -addext subjectAltName=DNS:s3.example \
    -keyout "$work/s3.key" -out "$work/s3.pem"
cat "$work/s3.pem" >>"$work/s3.key"
MOCK_S3_TLS=$work/s3.key python3 "$repo/tests/stores/mock_s3.py" 443 "$work/s3.requests" 10.0.0.20 &
started_pids+=($!)
disown

declare -A number=([a]=1 [b]=2 [c]=3) power=()
# boot MACHINE: starts a machine with empty disks.
boot() {
    local name=$1 n=${number[$1]} etc=$work/$1/etc
    rm -rf "${work:?}/$name" "/run/machines/$name.example"
    install -d "$etc/ssl/certs" "$work/$name"/{lib,cache,home}
    install -m 644 "$work/s3.pem" "$etc/ssl/certs/ca-certificates.crt"
    cp -a /etc/{alternatives,ld.so.cache} "$etc"
    printf '%s::/:/bin/false\n' root:x:0:0 sluice:x:570:570 sluice-worker:x:571:571 \
        haproxy:x:572:572 >"$etc/passwd"
    printf '%s:\n' root:x:0 sluice:x:570 haproxy:x:572 >"$etc/group"
    printf '%s: files\n' hosts passwd group >"$etc/nsswitch.conf"
    printf '%s\n' '127.0.0.1 localhost' '10.0.0.1 a.example a' '10.0.0.2 b.example b' \
        '10.0.0.3 c.example c' '10.0.0.10 sluice.example' '10.0.0.20 s3.example' |
        sed "s/^10.0.0.$n /127.0.1.1 /" >"$etc/hosts"
    # The machine's first process ends all others when it is killed.
    # shellcheck disable=SC2016 # the inner shell expands them
    unshare --net --mount --uts --pid --fork --kill-child bash -ec '
        read -r pid _ </proc/self/stat
        echo "$0" >/proc/sys/kernel/hostname
        mount --bind "$1/lib" /var/lib
        mount --bind "$1/cache" /var/cache
        mount --bind "$1/etc" /etc
        echo "$pid" >"/run/machines/$0.example"
        while :; do sleep 3600 & wait; done' "$name" "$work/$name" &
    started_pids+=($!)
    power[$name]=$!
    disown
    must "$name.example boots" until_ok 5 test -s "/run/machines/$name.example"
    ip link add "to-$name" type veth peer name eth0 address "02:00:00:00:00:0$n" \
        netns "$(cat "/run/machines/$name.example")"
    ip link set "to-$name" master bridge up
    must "and has a network" on "$name" \
        "ip link set lo up; ip address add 10.0.0.$n/24 dev eth0; ip link set eth0 up"
}

# on_each TEXT MACHINE...: runs the block with that text on each machine, with its own values.
on_each() {
    local name n
    for name in "${@:2}"; do
        n=${number[$name]}
        must "$name.example: $1" on "$name" \
            "$(block "$1" | sed "s/^n=1 .*/n=$n host=$name.example ip=10.0.0.$n/")"
    done
}

# Sets $holder to the machine that has the load balancer's address. Fails unless exactly one has it.
find_holder() {
    local name
    holder=
    for name in a b c; do
        if on $name 'ip address' && grep -qF 10.0.0.10/ "$work/out"; then
            holder+=$name
        fi
    done
    [ ${#holder} = 1 ]
}

# ---- the installation ----------------------------------------------------------------------------

for name in a b c; do
    boot $name
done
on_each 'apt install' a b c
on_each 'cert authority' a
on_each scp a
on_each 'node-id =' a b c
must "the check of step 3" on a "$(block SLUICE_ENDPOINTS)"
for name in a b c; do
    check "lists $name.example" says "^${number[$name]} +alive +$name.example:4570"
done
check "and reads its record" says '^\{"id": 1, "price": 250\}$'
for name in a b c; do
    check "$name.example has no access key in its data" \
        [ ! -e "$work/$name/lib/sluice/administrator" ]
    check "and its vault has a passphrase" \
        [ "$(od -An -tu1 -j 13 -N 1 "$work/$name/lib/sluice/vault")" -eq 2 ]
done
check "no other address is opened" on a 'ss -Hltn'
check "besides the configured one and that of the name" \
    [ "$(awk '{ print $4 }' "$work/out" | cut -d: -f1 | sort -u | xargs)" = '10.0.0.1 127.0.1.1' ]

must "the workers' user" admin "$(block 'user create worker')"
on_each worker.conf a b c
must "a query" admin "$(block 'query create')"
must "runs on the workers" until_prints 10 1 ids large_orders

echo secret-ACCESS_KEY_ID >"$work/a/home/s3-secret.txt"
must "the backup starts, and is intact" admin "$(block 'store set')"

on_each haproxy.cfg a b c
on_each keepalived.conf a b c
must "one machine has the load balancer's address" until_ok 10 find_holder

must "the application's user" admin "$(block 'user create shop')"
must "the AWS CLI writes through the load balancer" shop "$(block put-record)"
must "kcat writes" shop "$(block kcat)"
check "and reads the records of all three protocols" [ "$(printed_ids)" = '1 2 3' ]

# Every port answers to the machine's own name, on each machine.
for name in b c; do
    cp -r "$work/a/home" "$work/$name"
done
for client in c b a; do
    check "$client.example: the native protocol" \
        admin "sluice --endpoint $client.example stream list"
    check "$client.example: the health check" on $client \
        "sluice health https://$client.example:4571 --ca certs/ca.pem"
    check "$client.example: Kinesis" on $client \
        "curl -sS --cacert certs/ca.pem https://$client.example:4567"
done
put_orders() { admin "seq -f '{\"id\": %g, \"price\": 200}' $1 $2 | sluice put orders"; }
check "a client on a.example writes to all leaders" put_orders 4 100

# ---- the loss of a machine -----------------------------------------------------------------------

# Its network goes first, so that nobody receives a reset, as in a power failure.
must "the address is still on one machine" until_ok 10 find_holder
lost=$holder
[ "$lost" != a ] || client=b
ip link delete "to-$lost"
kill -KILL "${power[$lost]}"

check "without $lost.example, the AWS CLI writes" \
    shop "$(block put-record | sed 's/"id": 2/"id": 101/')"
check "the sluice command writes" put_orders 102 199
check "kcat writes" shop "$(block kcat | sed 's/"id": 3/"id": 200/')"
check "and its group continues" [ "$(printed_ids)" = "$(seq -s ' ' 4 200)" ]
all=$(seq -s ' ' 200)
check "no record is lost or repeated" [ "$(ids orders)" = "$all" ]
check "nor is any result of the query" until_prints 20 "$all" ids large_orders
check "the backup continues" admin 'sluice store point'
check "the cluster's check fails" admin 'sluice cluster check' 5
check "because it is degraded" says '^health +degraded'

boot "$lost"
on_each 'apt install' "$lost"
on_each scp $client
for text in 'node-id =' worker.conf haproxy.cfg keepalived.conf; do
    on_each "$text" "$lost"
done
must "an empty machine replaces it" admin 'sluice cluster check --wait 2m'
check "and passes the checklist's check" admin 'sluice cluster check --strict --wait 2m'

must "one machine has the address" until_ok 10 find_holder
must "its HAProxy stops" on "$holder" 'systemctl stop haproxy'
has_moved_from() { find_holder && [ "$holder" != "$1" ]; }
check "and the address moves" until_ok 10 has_moved_from "$holder"

# ---- monitoring and an upgrade -------------------------------------------------------------------

must "a user for Prometheus" admin "$(block GetMetrics operations/monitoring.md)"
key=$(sed -n 's/^AWS_[A-Z_]*=//p' "$work/out" | paste -sd :)
check "reads another machine's metrics" until_ok 5 on $client \
    "curl -fsS --cacert certs/ca.pem -u '$key' https://$lost.example:4571/metrics"

# The version stays the same here; released_*.sh upgrade from earlier ones.
upgrade_step() { block "$1" operations/upgrade.md; }
must "the feature level is held" admin "$(upgrade_step 'cluster hold')"
for name in a b c; do
    must "$name.example can stop" admin "$(upgrade_step --stop | sed "s/ 1 / ${number[$name]} /")"
    must "and is upgraded" on $name "$(upgrade_step 'apt install')"
done
check "the cluster is healthy" admin "$(upgrade_step 'cluster status')"
check "and shows its versions" says '"version"'
check "the upgrade is completed" admin "$(upgrade_step 'cluster release')"

# ---- further nodes -------------------------------------------------------------------------------

# start_single NAME FLAG...: starts a further node on c.example, which is in no cluster.
start_single() {
    on c "sluiced --data $1 --tls off --lanes 1 --admin '' --kinesis '' ${*:2} >>../log 2>&1 &"
}
start_single unlisted --listen 10.0.0.3:5570
check "a node that the setting cluster does not name uses the machine's name" \
    until_ok 10 on c 'sluice --endpoint c.example:5570 stream list'
start_single local --listen c.example:6570
check "a name that leads only to loopback is reported" \
    until_ok 10 has_line c 'other machines cannot connect to c.example'
start_single second --listen 10.0.0.3:6570
check "a loopback port that is in use is reported" \
    until_ok 10 has_line c 'cannot also listen on 127.0.1.1:6570'
check "but does not stop the node" until_ok 10 on c 'sluice --endpoint 10.0.0.3:6570 stream list'

[ "$lost" != c ] || cp -r "$work/a/home" "$work/c"
check "a new cluster restores the backup" on c "export SLUICE_ENDPOINTS=c.example:5570
    $(block 'store set' | grep -A 1 'connection create')
    sluice cluster restore s3://my-bucket/production --connection backup \
        --passphrase-file passphrase.txt --read-only"
on c 'sluice --endpoint c.example:5570 get orders' || true
check "with the records from before and after the loss" [ "$(printed_ids)" = "$all" ]
