#!/bin/bash
# Checks what differs with Podman: the Containerfile's syntax, the names of saved images, health
# checks, tmpfs and podman-compose. It builds the node's image with the compiler's results from
# tests/containers/images, and loads the other images from there.
#   podman.sh functions   also builds and uses the functions image on Debian 12 (minutes more)
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
[ $# -gt 1 ] || container_cache=$("$here/images") || exit
. "$here/../integration/common.bash"
. "$here/pages.bash"
skip() { say "skipped: $*"; trap - EXIT; rm -rf "$work"; exit 77; }

# in_namespaces PHASE OPTION...: runs a phase of this script apart from any other Podman.
in_namespaces() {
    local status=0
    SLUICE_BUILD=$build unshare --mount --pid --fork --kill-child --mount-proc "${@:2}" \
        "$0" "$1" "$work" || status=$?
    [ $status != 77 ] || { trap - EXIT; rm -rf "$work"; exit 77; }
    return $status
}

if [ $# -lt 2 ]; then
    for program in podman podman-compose; do
        command -v $program >/dev/null || skip "$program is missing: deploy/packages test long"
    done
    export container_cache with_functions=${1:-}
    cp -a "$container_cache/source" "$work/source"
    # Without Docker's cache mount, and with line ends that let the script run.
    cp -p "$repo"/deploy/container/{Containerfile,image} "$work/source/deploy/container"
    chmod +x "$work/source/deploy/container/image"
    must "podman builds the images" in_namespaces build
    check "podman runs them" in_namespaces run --net
    exit
fi

# ---- in separate mount and PID namespaces ----

phase=$1 shared=$2
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
cat >"$work/storage.conf" <<END
[storage]
driver = "overlay"
graphroot = "$shared/storage"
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
cd "$shared/source" || exit

if [ "$phase" = build ]; then
    import_base() { exits 0 "$here/base" podman "$@" || skip "no base image: $(cat "$work/out")"; }
    import_base trixie localhost/base
    podman run --rm --network none localhost/base true 2>"$work/err" ||
        skip "podman runs no container here: $(tail -n 1 "$work/err")"
    command_limit_s=3600
    must "it loads the images that Docker has built" \
        exits 0 podman load -i "$container_cache/images.tar"
    podman untag sluice:latest
    options=(--pull=never --network host --volume "$container_cache/ccache:/ccache"
        --build-arg "NPM_CONFIG_REGISTRY=$(npm config get registry)")
    must "deploy/container/image builds and saves an image" exits 0 env CONTAINER_ENGINE=podman \
        deploy/container/image node "$work/node.tar" --packages build/deb -- \
        "${options[@]}" --build-arg BASE=localhost/base
    exits 0 tar -xOf "$work/node.tar" manifest.json
    check "with the name that the Compose file uses" says '"sluice:latest"'
    podman untag localhost/sluice
    must "the file can be loaded" exits 0 podman load -i "$work/node.tar"
    if [ -n "$with_functions" ]; then
        import_base bookworm localhost/base-12
        must "the manual's command builds the target functions" exits 0 bash -ec "$(
            documented "$manual" '--target functions' |
                sed "s|^docker build|podman build --format docker ${options[*]}|
                    s|debian:12-slim|localhost/base-12|")"
    fi
    exit
fi

# ---- also in a separate network namespace ----

ip link set lo up
docker() {
    if [ "$1" = compose ]; then podman-compose -p sluice "${@:2}"; else podman "$@"; fi
}
export -f docker
is_healthy() { podman healthcheck run "$1" >/dev/null 2>&1; }

must "the manual's commands start the dev image" follow_manual 'docker network create'
check "it is healthy" is_healthy sluice
check "Kafka's port is published" exits 0 timeout 60 kcat -b 127.0.0.1:9092 -L -t orders
podman rm --force --volumes sluice >/dev/null

# Podman copies the image's directories to a tmpfs, where only their owner may write to them.
for mount in --tmpfs=/var/lib/sluice '--user=1234:1234 --tmpfs=/var/lib/sluice:notmpcopyup'; do
    read -ra words <<<"$mount"
    podman run -d --name node "${words[@]}" sluice >/dev/null
    check "a node runs with $mount, and has kept its health check" until_ok 30 is_healthy node
    podman rm --force --volumes node >/dev/null
done

documented "$manual" 'image: my-app' >"$work/compose.yaml"
must "the manual's Compose file starts the dev image" \
    exits 0 podman-compose -p dev -f "$work/compose.yaml" up -d sluice
check "it becomes healthy" until_ok 30 is_healthy dev_sluice_1
podman rm --force dev_sluice_1 >/dev/null

if [ -n "$with_functions" ]; then
    must "the functions image runs sluice dev" exits 0 podman run -d --name functions \
        -p 127.0.0.1:4570:4570 localhost/sluice-functions dev --functions unprotected
    use_functions
fi

connected() { podman logs sluice_worker_1 2>&1 | grep -q "connected to the cluster"; }
must "the manual's Compose commands succeed" follow_manual 'docker compose up'
check "SQL works in a node's container" says '^\W*42\W*$'
check "the AWS CLI lists the streams" says StreamNames
check "the worker is connected" until_ok 30 connected
export COMPOSE_FILE=deploy/container/compose.yaml
docker compose down >/dev/null 2>&1
COMPOSE_FILE+=:deploy/container/compose.kafka.yaml
must "the cluster restarts with Kafka's ports" exits 0 docker compose up -d
check "it is healthy again" until_ok 30 is_healthy sluice_node-1_1
check "and publishes them" exits 0 podman port sluice_node-3_1 9092
docker compose down -v >/dev/null 2>&1
