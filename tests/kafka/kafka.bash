# kafka.bash: starts the server for a test of Kafka clients. Source it; do not run it.
#
# The server is a Sluice cluster. With KAFKA_SERVER=apache it is one Apache Kafka broker instead,
# which shows that the test expects what Kafka does.
. "$(dirname "${BASH_SOURCE[0]}")/../compat/compat.bash"

kafka_tests=$repo/tests/kafka
dir=$work/cluster
export KAFKA_SERVER=${KAFKA_SERVER:-sluice} PYTHONPATH=$compat:$kafka_tests:$PYTHONPATH
export COMPAT_SLUICE=$sluice COMPAT_CLUSTER=$cluster COMPAT_DIR=$dir COMPAT_WORK=$work

on_sluice() { [ "$KAFKA_SERVER" = sluice ]; }

# Makes $python an interpreter with confluent-kafka, kafka-python, aiokafka and boto3.
kafka_python_ready() { python=$("$kafka_tests/install" python)/bin/python; }

# java_ready DIRECTORY: sets the array $java to the command that runs a class of that directory of
# tests/kafka, or of its dependencies.
java_ready() {
    local installed
    installed=$("$kafka_tests/install" "$1") || return 1
    java=(java -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC "-Djava.io.tmpdir=$work"
        -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$installed/lib/*:$installed/classes")
}
kafka_java_ready() { java_ready java; }

# in_background LOG COMMAND...: runs until the test ends. Sets $background_pid.
in_background() {
    "${@:2}" >>"$1" 2>&1 </dev/null &
    background_pid=$!
    started_pids+=("$background_pid")
}

apache_properties=() # a test may add PROPERTY=VALUE before apache_kafka_up
apache_kafka_up() {
    kafka_java_ready && free_ports || return 1
    local controller=127.0.0.1:$((ports_base + 1))
    export KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:$ports_base
    export KAFKA_SCRAM_SERVER=127.0.0.1:$((ports_base + 2)) # for "user" with the password "secret"
    cat >"$work/apache.properties" <<END
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@$controller
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://$KAFKA_BOOTSTRAP_SERVERS,CONTROLLER://$controller,SASL://$KAFKA_SCRAM_SERVER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-256
listener.name.sasl.scram-sha-256.sasl.jaas.config=\
    org.apache.kafka.common.security.scram.ScramLoginModule required;
log.dirs=$work/apache
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
group.initial.rebalance.delay.ms=0
END
    printf '%s\n' "${apache_properties[@]}" >>"$work/apache.properties"
    exits 0 "${java[@]}" kafka.tools.StorageTool format -t AAAAAAAAAAAAAAAAAAAAAQ \
        -c "$work/apache.properties" -S 'SCRAM-SHA-256=[name=user,password=secret]' || return 1
    in_background "$work/apache.log" "${java[@]}" kafka.Kafka "$work/apache.properties"
    until_ok 60 lists_brokers 1
}

# lists_brokers COUNT [KCAT OPTION...]: every broker serves clients and lists COUNT brokers.
lists_brokers() {
    local broker
    for broker in ${KAFKA_BOOTSTRAP_SERVERS//,/ }; do
        [ "$(kcat -b "$broker" "${@:2}" -L -J -m 2 2>/dev/null | jq '.brokers | length')" = \
            "$1" ] || return 1
    done
}

node_count() { wc -w <<<"${KAFKA_BOOTSTRAP_SERVERS//,/ }"; }

# kafka_up [OPTION OF deploy/cluster...]: starts three nodes in $dir, without TLS, authentication or
# workers. Exports KAFKA_BOOTSTRAP_SERVERS and the variables of all other clients.
kafka_up() {
    if on_sluice; then
        cluster_up "$dir" --workers 0 --set kafka=on --set tls=off "$@" &&
            until_ok 10 lists_brokers "$(node_count)"
    else
        apache_kafka_up
    fi
}

# Like kafka_up, with TLS and authentication, and always with Sluice. The array $kcat_admin has the
# options with which kcat presents the administrator's certificate.
kafka_up_secure() {
    cluster_up "$dir" --workers 0 --set kafka=on "$@" || return 1
    kcat_admin=(-X security.protocol=ssl -X "ssl.ca.location=$SLUICE_CA"
        -X "ssl.certificate.location=$SLUICE_CERT" -X "ssl.key.location=$SLUICE_KEY")
    until_ok 10 lists_brokers "$(node_count)" "${kcat_admin[@]}"
}

# connect_start URL [PROPERTY=VALUE...]: starts distributed Kafka Connect with its API at this URL.
# Sets $background_pid.
connect_start() {
    local store
    {
        printf '%s\n' "bootstrap.servers=$KAFKA_BOOTSTRAP_SERVERS" group.id=connect "listeners=$1" \
            {key,value}.converter=org.apache.kafka.connect.json.JsonConverter \
            plugin.discovery=service_load "${@:2}"
        for store in config offset status; do
            echo "$store.storage.topic=connect-$store"
            echo "$store.storage.replication.factor=$(node_count)"
        done
    } >"$work/connect.properties"
    in_background "$work/connect.log" "${java[@]}" org.apache.kafka.connect.cli.ConnectDistributed \
        "$work/connect.properties"
    until_pause_s=1 until_ok 60 curl -sf -o /dev/null "$1/health"
}

# Checks, at the end of a test, that no node has crashed.
kafka_check_nodes() { ! on_sluice || nodes_well "$dir"; }

# kafka_tool STATUS CLASS ARGUMENT...: runs one of Kafka's command-line tools, as `exits` does.
kafka_tool() {
    exits "$1" "${java[@]}" "org.apache.kafka.tools.$2" \
        --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" "${@:3}"
}

# read_topic TOPIC [KCAT OPTION...]: prints all of its records.
read_topic() { timeout 60 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -C -e -q -t "$@" 2>/dev/null; }
