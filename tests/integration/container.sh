#!/bin/bash
# Tests the images that deploy/container/image builds, by running the three nodes and the worker of
# deploy/container/compose.yaml with podman.
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"
skip() { say "skipped: $*"; trap - EXIT; rm -rf "$work"; exit 77; }

if [ "${1:-}" != engine ]; then
    [ "$(id -u)" = 0 ] || skip "only root can make the file system of an image"
    for program in mmdebstrap podman podman-compose; do
        command -v $program >/dev/null || skip "$program is missing: deploy/packages test long"
    done
    unshare --net ip link add pods type bridge 2>/dev/null || skip "networks of one's own, with a bridge, are forbidden"
    # packages.sh may already have built the packages
    if [ -z "$(find "$build/deb" -name 'sluice-worker_*.deb' -newer "$sluiced" -newer "$build/sluice-worker" 2>/dev/null)" ]; then
        must "the packages are built" exits 0 cmake --build "$build" --target deb
    fi
    must "OpenSSL is built" exits 0 cmake --build "$build" --target openssl
    # Both images use one file system, because the worker's also contains the node.
    for kind in worker node; do
        status=0
        "$repo/deploy/container/image" $kind "$work/$kind.tar" --packages "$build/deb" --root "$work/root.tar" 2>"$work/err" || status=$?
        [ $status = 0 ] || ! grep -q '^E: apt-get update .*failed' "$work/err" || skip "Debian's packages cannot be had: $(grep -m 1 '^E:' "$work/err")"
        must "the image of the $kind is made" [ $status = 0 ]
    done
    status=0
    unshare --net --mount --pid --fork --kill-child --mount-proc "$0" engine "$work" || status=$?
    [ $status != 77 ] || { trap - EXIT; rm -rf "$work"; exit 77; }
    check "podman runs them" [ $status = 0 ]
    exit
fi

# ---- in separate network, mount and PID namespaces -----------------------------------------------

images=$2
ip link set lo up
mount -t tmpfs none /run
cat >"$work/storage.conf" <<END
[storage]
driver = "overlay"
graphroot = "$work/storage"
runroot = "/run/containers"
END
cat >"$work/containers.conf" <<END
[network]
network_backend = "netavark"
network_config_dir = "$work/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
END
export CONTAINERS_STORAGE_CONF=$work/storage.conf CONTAINERS_CONF=$work/containers.conf
compose() { podman-compose -p sluice -f "$repo/deploy/container/compose.yaml" "$@"; }
in_node() { podman exec -i "sluice_node-$1_1" "${@:2}"; }
healthy() { podman healthcheck run "sluice_node-$1_1" >/dev/null 2>&1; }
ended_well() { [ "$(podman inspect -f '{{.State.Status}} {{.State.ExitCode}}' "$1")" = "exited 0" ]; }
leaders() { in_node 2 sluice node list | awk -v node="$1" '$1 == node { print $(NF - 1) }'; }
connected() { podman logs sluice_worker_1 2>&1 | grep -q "connected to the cluster"; }

for kind in worker node; do
    must "podman loads the image of the $kind" exits 0 podman load -i "$images/$kind.tar"
done
podman run --rm --network none sluice true 2>"$work/err" || skip "podman runs no container here: $(grep -v healthcheck "$work/err" | tail -n 1)"
must "the compose file starts" exits 0 compose up -d
for n in 1 2 3; do
    must "node $n is healthy" until_ok 30 healthy $n
done
must "the worker has made its user, and is connected" until_ok 30 connected
check "the node uses the newer OpenSSL" \
    grep -q /usr/local/lib/libcrypto.so.3 <(in_node 1 ldd /usr/bin/sluiced)
in_node 1 cat certs/ca.pem >"$work/ca.pem"
check "the host reaches the node by its published port" exits 0 "$sluice" health https://localhost:4571 --ca "$work/ca.pem"
in_node 1 sluice user key create admin >"$work/key"
check "there is an access key for AWS's clients" grep -q AWS_SECRET_ACCESS_KEY= "$work/key"

seq 5000 >"$work/records"
in_node 1 sluice stream create orders --shards 6
must "records are put" exits 0 in_node 1 sh -c "seq 5000 | sluice put orders"
check "node 1 leads shards" [ "$(leaders 1)" -gt 0 ]
podman stop -t 45 sluice_node-1_1 >/dev/null 2>&1
check "SIGTERM ends it well" ended_well sluice_node-1_1
check "after it has handed its shards over" [ "$(leaders 1) $(($(leaders 2) + $(leaders 3)))" = "0 6" ]
in_node 3 sluice get orders >"$work/got"
check "every record is there" same_lines "$work/records" "$work/got"
podman start sluice_node-1_1 >/dev/null 2>&1
check "it comes back on its volume" until_ok 30 healthy 1
podman stop -t 45 sluice_worker_1 >/dev/null 2>&1
check "SIGTERM ends the worker well, too" ended_well sluice_worker_1

compose down >/dev/null 2>&1
must "the cluster restarts with Kafka's port" \
    exits 0 compose -f "$repo/deploy/container/compose.kafka.yaml" up -d
for n in 1 2 3; do
    must "node $n is healthy again" until_ok 30 healthy $n
done
. "$work/key"
must "a Kafka client on the host reads the stream" exits 0 timeout 120 kcat -b 127.0.0.1:9092 \
    -C -e -q -t orders -X security.protocol=SASL_SSL -X "ssl.ca.location=$work/ca.pem" \
    -X sasl.mechanism=SCRAM-SHA-256 -X "sasl.username=$AWS_ACCESS_KEY_ID" \
    -X "sasl.password=$AWS_SECRET_ACCESS_KEY"
check "it gets every record" same_lines "$work/records" "$work/out"
compose down -v >/dev/null 2>&1
