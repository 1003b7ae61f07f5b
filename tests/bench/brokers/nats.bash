# nats.bash: three NATS JetStream nodes. The row nats-synced uses separate nodes. Sourced by
# tests/bench/peers.

# Debian's server is too old for sync_interval, so a newer one is built if Go is installed.
nats_version=v2.15.3
nats_find() {
    if [ -z "$nats" ] && command -v go >/dev/null; then
        nats=$build/brokers/nats-server
        [ -x "$nats" ] || GOBIN=$build/brokers go install "github.com/nats-io/nats-server/v2@$nats_version" >&2 || nats=
    fi
    nats=${nats:-$(command -v nats-server)} || { echo "NATS is missing: apt-get install nats-server" >&2; return 1; }
}

nats_up() { # ROW
    local at=$dir/$1 n client=() route=() sync=''
    nats_find || return 1
    build_load nats -lnats || return 1
    mkdir "$at"
    if [ "$1" = nats-synced ]; then
        sync='sync_interval: always'
    fi
    for n in 1 2 3; do
        next_port && client[n]=$port
        next_port && route[n]=$port
    done
    for n in 1 2 3; do
        cat >"$at/$n.conf" <<END
server_name: "$n"
listen: 127.0.0.1:${client[n]}
max_pending: 512MB
write_deadline: "60s"
jetstream { store_dir: "$at/data$n", max_mem: 256MB, max_file: 100GB, $sync }
cluster {
  name: bench
  listen: 127.0.0.1:${route[n]}
  routes: [ nats://127.0.0.1:${route[1]}, nats://127.0.0.1:${route[2]}, nats://127.0.0.1:${route[3]} ]
}
END
        run "$at/$n.log" "$nats" -c "$at/$n.conf"
        servers[$1]+=" $!"
    done
    for n in 1 2 3; do
        wait_port "${client[n]}" "$at/$n.log" || return 1
    done
    ports[$1]=${client[1]},${client[2]},${client[3]}
    depth[$1]=8192 # a stream rejects records when 10,000 are pending
    version[$1]=$("$nats" --version)
    version[$1]=${version[$1]##*v}
}
