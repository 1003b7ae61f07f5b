# rabbitmq.bash: three RabbitMQ nodes with three replicas per stream. Sourced by tests/bench/peers.

rabbitmq_up() { # ROW
    local at=$dir/$1 epmd n amqp=() stream=()
    # the wrapper in PATH switches to another user
    local server=/usr/lib/rabbitmq/bin/rabbitmq-server
    [ -x $server ] || { echo "RabbitMQ is missing: apt-get install rabbitmq-server" >&2; return 1; }
    build_load rabbitmq || return 1
    mkdir "$at"
    echo '[rabbitmq_stream].' >"$at/plugins"
    (umask 077 && od -An -N16 -tx1 /dev/urandom | tr -d ' \n' >"$at/.erlang.cookie")
    next_port
    epmd=$port
    # epmd resolves the node names. Otherwise the first node would start an epmd that outlives it.
    run "$at/epmd.log" env ERL_EPMD_ADDRESS=127.0.0.1 "$(command -v epmd || echo /usr/lib/erlang/bin/epmd)" -port "$epmd"
    wait_port "$epmd" "$at/epmd.log" || return 1
    for n in 1 2 3; do
        next_port && amqp[n]=$port
        next_port && stream[n]=$port
    done
    for n in 1 2 3; do
        cat >"$at/$n.conf" <<END
listeners.tcp.1 = 127.0.0.1:${amqp[n]}
stream.listeners.tcp.1 = 127.0.0.1:${stream[n]}
stream.advertised_host = localhost
stream.advertised_port = ${stream[n]}
cluster_formation.peer_discovery_backend = classic_config
cluster_formation.classic_config.nodes.1 = bench1@localhost
cluster_formation.classic_config.nodes.2 = bench2@localhost
cluster_formation.classic_config.nodes.3 = bench3@localhost
disk_free_limit.absolute = 1GB
log.file.level = warning
END
        next_port
        # Busy-waiting schedulers would take CPU time from the other processes.
        run "$at/$n.log" env HOME="$at" ERL_EPMD_PORT="$epmd" ERL_EPMD_ADDRESS=127.0.0.1 \
            RABBITMQ_NODENAME="bench$n@localhost" RABBITMQ_NODE_PORT="${amqp[n]}" RABBITMQ_DIST_PORT="$port" \
            RABBITMQ_MNESIA_BASE="$at/data$n" RABBITMQ_LOG_BASE="$at/log$n" RABBITMQ_PID_FILE="$at/$n.pid" \
            RABBITMQ_CONFIG_FILE="$at/$n.conf" RABBITMQ_ENABLED_PLUGINS_FILE="$at/plugins" \
            RABBITMQ_ALLOW_INPUT=1 RABBITMQ_SERVER_START_ARGS=-noinput \
            RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="+sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}" \
            "$server"
        servers[$1]+=" $!"
        wait_port "${stream[n]}" "$at/$n.log" || return 1 # the next node joins this one
    done
    ports[$1]=${stream[1]},${stream[2]},${stream[3]}
    depth[$1]=16384
    version[$1]=$(basename /usr/lib/rabbitmq/lib/rabbitmq_server-*)
    version[$1]=${version[$1]##*-}
}
