#!/bin/bash
# Runs the README's container command and the commands of containers.md on Docker, with Compose and
# Testcontainers, and uses the containers from the host and from other containers.
testcontainers=$("$(dirname "${BASH_SOURCE[0]}")/../kafka/install" testcontainers) || exit
. "$(dirname "${BASH_SOURCE[0]}")/docker.bash"

# on_network NETWORK COMMAND...: runs one of this machine's programs in another container.
on_network() {
    docker run --rm "${no_metadata[@]}" --network "$1" -v /usr:/usr:ro -v "$work:$work:ro" \
        debian:13-slim "${@:2}"
}

must "the checkout has CRLF line ends" grep -q $'\r$' deploy/container/entry
must "the manual's commands build the images" follow_manual '-t sluice-dev'
# Debian 12 would compile everything again: see `podman.sh functions`.
check "and the functions image" \
    exits 0 bash -ec "$(documented "$manual" '--target functions' | sed s/debian:12/debian:13/)"

# ---- the README's command ----

has_records() { [ -n "$("$sluice" --endpoint 127.0.0.1:4570 get "$1" 2>/dev/null)" ]; }

bash -c "$(documented README.md 'docker run')" >"$work/readme.log" 2>&1 </dev/null &
readme_pid=$!
shown_on_failure=("$work/readme.log")
must "the README's command starts a container" until_ok 60 exits 0 docker top sluice >/dev/null
must "it becomes healthy" becomes_healthy sluice
check "the console is served" exits 0 curl -fsS http://127.0.0.1:4571/
check "the worker runs the demo's continuous query" until_ok 60 has_records demo_page_stats
check "commands work in its shell" exits 0 docker exec sluice bash -ec \
    'sluice stream create orders; echo hello | sluice put orders; sluice get orders'
check "and return the record" says '^hello$'
docker kill --signal INT sluice >/dev/null
check "Ctrl-C ends it well" ends_with 0 10 $readme_pid
shown_on_failure=()

# ---- the dev image ----

cat >"$work/kinesis.py" <<'END'
import sys, boto3
endpoint, record = sys.argv[1:]
kinesis = boto3.client("kinesis", endpoint_url=endpoint, region_name="us-east-1",
                       aws_access_key_id="test", aws_secret_access_key="test")
shard = kinesis.put_record(StreamName="orders", PartitionKey="k", Data=record)["ShardId"]
start = kinesis.get_shard_iterator(StreamName="orders", ShardId=shard,
                                   ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
for record in kinesis.get_records(ShardIterator=start)["Records"]:
    print(record["Data"].decode())
END
has_all() { same_lines "$work/written" "$work/out"; }
# use_clients PLACE KINESIS NATIVE KAFKA [RUNNER...]: each client writes a record and reads all.
use_clients() {
    local place=$1 kinesis=$2 native=$3 kafka=$4
    shift 4
    echo "boto3 $place" >>"$work/written"
    check "boto3 writes $place" \
        exits 0 "$@" /usr/bin/python3 "$work/kinesis.py" "http://$kinesis" "boto3 $place"
    check "and reads" has_all
    echo "kcat $place" | tee -a "$work/written" >"$work/line"
    check "kcat writes $place" exits 0 "$@" timeout 60 kcat -b "$kafka" -P -t orders -l "$work/line"
    exits 0 "$@" timeout 60 kcat -b "$kafka" -C -t orders -e -q || true
    check "and reads" has_all
    local command=("$sluice")
    [ $# = 0 ] || command=(docker run --rm -i --network "$2" sluice-dev sluice)
    echo "sluice $place" | tee -a "$work/written" >"$work/line"
    check "sluice writes $place" "${command[@]}" --endpoint "$native" put orders <"$work/line"
    exits 0 "${command[@]}" --endpoint "$native" get orders || true
    check "and reads" has_all
}

must "the manual's commands succeed" follow_manual 'docker network create'
must "the container becomes healthy" becomes_healthy sluice
check "by then, the stream in its arguments exists" \
    exits 0 "$sluice" --endpoint 127.0.0.1:4570 stream describe orders
use_clients "from the host" 127.0.0.1:4567 127.0.0.1:4570 127.0.0.1:9092
use_clients "from a container" sluice:4567 sluice:4570 sluice:19092 on_network sluice
check "SQL reads the stream" exits 0 docker exec sluice sluice sql 'SELECT count(*) * 7 FROM orders'
check "and counts its records" says '\b42\b'
exits 0 docker logs sluice
check "functions are off, and the log names the flag" \
    says 'functions are off.*--functions unprotected'
check "the user is 570" [ "$(docker exec sluice id -u)" = 570 ]
exits 0 docker exec sluice sh -c 'cat /usr/share/doc/sluice*/copyright' || true
for bundled in Apache-2.0 libraft ipsec-mb DuckDB; do
    check "the image has the license: $bundled" says "$bundled"
done
check "SIGTERM ends it well, within Docker's default timeout" stops_well sluice

install -d -m 755 "$work/init.d"
printf 'sluice stream create seeded\r\n' | install -m 644 /dev/stdin "$work/init.d/1.sh"
install -m 644 /dev/stdin "$work/init.d/2.py" <<'END'
import os, boto3
endpoint = os.environ["AWS_ENDPOINT_URL_KINESIS"]
boto3.client("kinesis", endpoint_url=endpoint).create_stream(StreamName="python", ShardCount=1)
END
install -m 755 /dev/stdin "$work/init.d/3-node" <<'END'
#!/usr/bin/env node
const { Kinesis } = require("@aws-sdk/client-kinesis");
const endpoint = process.env.AWS_ENDPOINT_URL_KINESIS;
new Kinesis({ endpoint }).createStream({ StreamName: "node", ShardCount: 1 });
END
must "another container starts on its volume and on other ports" \
    exits 0 docker run -d --name other --volumes-from sluice -p 127.0.0.1:24567:4567 \
    -p 127.0.0.1:24570:4570 -p 127.0.0.1:29092:9092 -e SLUICE_KAFKA_ADVERTISE=127.0.0.1:29092 \
    -v "$work/init.d:/etc/sluice/init.d:ro" "${no_metadata[@]}" \
    -e SLUICE_DEV_STREAM=payments -e SLUICE_DEV_SET=limits=off sluice-dev
must "it becomes healthy" becomes_healthy other
for stream in seeded python node; do
    check "after a mounted script has created the stream $stream" \
        exits 0 docker exec other sluice stream describe $stream
done
check "variables can replace its arguments" \
    exits 0 docker exec other sluice stream describe payments
use_clients "through other ports" 127.0.0.1:24567 127.0.0.1:24570 127.0.0.1:29092
address=$(docker inspect -f '{{.NetworkSettings.IPAddress}}' other)
use_clients "on the default network" "$address":{4567,4570,19092} on_network bridge
remove other sluice
check "the dev image runs a command under faults" exits 7 docker run --rm sluice-dev \
    --stream orders --faults leader,split,throttle -- \
    sh -c 'echo tea | sluice put orders && sluice get orders && exit 7'
check "which reads its record" says '^tea$'
check "after a failover" grep -q 'leader: killed node' "$work/err"
check "an unknown argument is a usage error" exits 2 docker run --rm sluice-dev --no-such-option

must "the manual's command enables functions" follow_manual '--functions unprotected'
use_functions
must "the functions image runs sluice dev, with the sandbox" exits 0 docker run -d \
    --name functions --privileged --user root -p 127.0.0.1:4570:4570 sluice-functions \
    dev --functions protected
use_functions

# ---- the dev image in a Compose file ----

mkdir "$work/app"
documented "$manual" 'image: my-app' >"$work/app/compose.yaml"
must "an application's image is built" docker build -q -t my-app - <<'END'
FROM sluice-dev
ENV AWS_EC2_METADATA_DISABLED=true
HEALTHCHECK NONE
ENTRYPOINT ["sh", "-ec", "echo tea | sluice put orders; python3 -c 'import boto3, os; \
    print(boto3.client(\"kinesis\", os.environ[\"AWS_REGION\"], \
    endpoint_url=os.environ[\"AWS_ENDPOINT_URL\"]).list_streams())'"]
END
check "the manual's Compose file runs it once the stream exists" \
    exits 0 docker compose -f "$work/app/compose.yaml" up --exit-code-from app
check "its variables lead to that stream" says "'StreamNames': \['orders'\]"
docker compose -f "$work/app/compose.yaml" down -v >/dev/null 2>&1

# ---- Testcontainers ----

documented "$manual" 'import pytest' >"$work/test_recipe.py"
cat >>"$work/test_recipe.py" <<END

def test_advertised_address(sluice_container):
    client = confluent_kafka.Producer({"bootstrap.servers": address_of(sluice_container, 9092)})
    brokers = client.list_topics(timeout=60).brokers.values()
    assert [f"{b.host}:{b.port}" for b in brokers] == [address_of(sluice_container, 9092)]

def test_other_clients(sluice_container):
    import boto3, subprocess
    kinesis = boto3.client(
        "kinesis", endpoint_url="http://" + address_of(sluice_container, 4567),
        region_name="us-east-1", aws_access_key_id="test", aws_secret_access_key="test")
    kinesis.put_record(StreamName="orders", PartitionKey="alice", Data=b"espresso")
    get = ["$sluice", "--endpoint", address_of(sluice_container, 4570), "get", "orders"]
    assert sorted(subprocess.check_output(get).split()) == [b"espresso", b"tea"]
END
# Ryuk, which removes containers after a crash, is an image from a registry.
pytest=(env -C "$work" TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1
    TESTCONTAINERS_CONNECTION_MODE=docker_host "$testcontainers/bin/pytest" -q)
shown_on_failure=("$work/out")
check "the recipe for Testcontainers works for all clients" exits 0 "${pytest[@]}" test_recipe.py
check "in three tests" says '^3 passed'
sed 's/^export SLUICE_KAFKA_ADVERTISE=.*//' "$work/test_recipe.py" >"$work/test_without.py"
check "without the address, it fails" exits 1 "${pytest[@]}" test_without.py -k advertised
check "because the node advertises its own port" says "'127.0.0.1:9092'"
shown_on_failure=()

# ---- one node with TLS ----

at_home() { HOME=$work XDG_CONFIG_HOME=$work/.config PATH=$build:$PATH "$@"; }
must "the manual's commands start a secure node" at_home follow_manual '--name secure'
check "its profile writes" at_home "$sluice" --profile secure put orders <<<tea
docker stop secure >/dev/null && docker rm secure >/dev/null
must "the first command replaces the container" \
    exits 0 bash -ec "$(documented "$manual" '--name secure' | head -n 4)"
check "the profile still works" at_home exits 0 "$sluice" --profile secure get orders
check "and the record has survived" says '^tea$'
docker rm --force secure >/dev/null

# ---- three nodes and a worker ----

export COMPOSE_FILE=$PWD/deploy/container/compose.yaml
compose() { docker compose "$@"; }
in_node() { docker exec -i "sluice-node-$1-1" "${@:2}"; }
leaders() { in_node 2 sluice node list | awk -v node="$1" '$1 == node { print $(NF - 1) }'; }
connected() { docker logs sluice-worker-1 2>&1 | grep -q "connected to the cluster"; }

must "the manual's Compose commands succeed" follow_manual 'docker compose up'
check "SQL works in a node's container" says '^\W*42\W*$'
check "the AWS CLI lists the streams" says StreamNames
rm -f ca.pem
compose down -v >/dev/null 2>&1

worker_has_logged() { [ -n "$(docker logs sluice-worker-1 2>&1)" ]; }
must "the worker starts first, on empty volumes" exits 0 compose up -d worker
must "and runs before any node" until_ok 30 worker_has_logged
must "the nodes start" exits 0 compose up -d node-{1,2,3}
for n in 1 2 3; do
    must "node $n is healthy" becomes_healthy "sluice-node-$n-1"
done
must "the worker has made its user, and is connected" until_ok 30 connected
check "the node uses the newer OpenSSL" exits 0 in_node 1 sh -c \
    'grep -qa "OpenSSL 3\.5\." "$(ldd /usr/bin/sluiced | grep -o "/[^ ]*/libcrypto[^ ]*")"'
check "it has curl, for the Helm chart" exits 0 in_node 1 curl --version
in_node 1 cat certs/ca.pem >"$work/ca.pem"
check "the host reaches the node by its published port" \
    exits 0 "$sluice" health https://localhost:4571 --ca "$work/ca.pem"
in_node 1 sluice user key create admin >"$work/key"
check "there is an access key for AWS's clients" grep -q AWS_SECRET_ACCESS_KEY= "$work/key"

seq 5000 >"$work/records"
in_node 1 sluice stream create orders --shards 6
must "records are put" exits 0 in_node 1 sh -c "seq 5000 | sluice put orders"
check "the worker runs SQL" exits 0 in_node 1 sluice sql --remote 'SELECT count(*) FROM orders'
check "with no private key but its own" [ "$(docker exec sluice-worker-1 \
    find /var/lib/sluice -type f -name '*.key' -printf %f)" = user-worker.key ]
check "the manual's command saves the secrets" exits 0 env -C "$work" docker compose cp \
    node-1:/var/lib/sluice/secrets .
check "of all nodes" [ -s "$work/secrets/node-3.passphrase" ]
# On a busy machine, the controller may have found its disk slow for a while.
leads() { [ "$(leaders "$1")" -gt 0 ]; }
check "node 1 leads shards" until_ok 60 leads 1
check "SIGTERM ends it well" stops_well sluice-node-1-1
check "after it has handed its shards over" \
    [ "$(leaders 1) $(($(leaders 2) + $(leaders 3)))" = "0 6" ]
in_node 3 sluice get orders >"$work/got"
check "every record is there" same_lines "$work/records" "$work/got"
docker start sluice-node-1-1 >/dev/null 2>&1
check "it comes back on its volume" becomes_healthy sluice-node-1-1
check "SIGTERM ends the worker well, too" stops_well sluice-worker-1

compose down >/dev/null 2>&1
COMPOSE_FILE+=:$PWD/deploy/container/compose.kafka.yaml
must "the cluster restarts with Kafka's ports" exits 0 compose up -d --wait
for n in 1 2 3; do
    must "node $n is healthy again" becomes_healthy "sluice-node-$n-1"
done
. "$work/key"
read_orders=(timeout 120 kcat -C -e -q -t orders -X security.protocol=SASL_SSL
    -X "ssl.ca.location=$work/ca.pem" -X sasl.mechanism=SCRAM-SHA-256
    -X "sasl.username=$AWS_ACCESS_KEY_ID" -X "sasl.password=$AWS_SECRET_ACCESS_KEY")
must "a Kafka client on the host reads the stream" exits 0 "${read_orders[@]}" -b 127.0.0.1:9092
check "it gets every record" same_lines "$work/records" "$work/out"
must "so does one in another container" \
    exits 0 on_network sluice_default "${read_orders[@]}" -b node-1:19092
check "it gets every record, too" same_lines "$work/records" "$work/out"
compose down -v >/dev/null 2>&1
