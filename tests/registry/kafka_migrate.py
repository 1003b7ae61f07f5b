"""See kafka_migrate.sh. The arguments select cases."""

import os
import re
import signal
import sys
from pathlib import Path

import migrate_clients as clients
from checks import check, equal, finish, until_equal, wait_for
from confluent_kafka import TIMESTAMP_LOG_APPEND_TIME, Consumer, Producer, TopicPartition
from confluent_kafka.admin import NewPartitions
from migrate_clients import SOURCE, TARGET, admin, copier, create, migrate, numbered, read, write

WORDS, REPEATS = "abcdefghij", 50
STARTS = {"far": 10**10, "too-far": 2**43 + 1}
JAVA = ["java", "-Xmx640m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
JAVA += [f"--add-opens=java.base/sun.{name}=ALL-UNNAMED" for name in ("nio.ch", "util.calendar")]
JAVA += [f"-Djava.io.tmpdir={Path.cwd()}", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]


def java(library, servers, *arguments):
    directory = os.environ[f"{library}_DIR"]
    command = [*JAVA, "-cp", f"{directory}/classes:{directory}/lib/*", *arguments]
    return clients.Background(command, {"KAFKA_BOOTSTRAP_SERVERS": servers})


def write_words(servers):
    """Commits each word REPEATS times. An aborted transaction makes offsets differ from counts."""
    producer = Producer(clients.settings(servers, transactional_id="text"))
    producer.init_transactions()
    for end in (producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        for i, word in enumerate(WORDS * REPEATS):
            producer.produce("text", word, str(i))
        producer.flush()
        end()


def run_streams(servers, writes):
    """Without a cache, each word has one result. Returns the number of restored records."""
    expected = sorted((w.encode(), n + 1) for w in WORDS for n in range(writes * REPEATS))
    options = ("processing.guarantee=exactly_once_v2", "statestore.cache.max.bytes=0")
    with java("KAFKA", servers, "WordCount", "state", *options) as streams:
        until_equal(40, lambda: len(read(servers, "counts")) >= len(expected), True)
        streams.process.terminate()
        streams.process.wait()
    counts = sorted((record[1], int(record[2])) for record in read(servers, "counts"))
    equal(f"Streams has {len(expected)} exact results", counts, expected)
    return sum(map(int, re.findall(r"restored (\d+) records", streams.log.read_text())))


def run_spark(servers, writes, new_writes):
    with java("SPARK", servers, "CountLines") as spark:
        spark.process.wait()
    counts = {w: int(n) for w, n in re.findall(r"result (\w+) (\d+)", spark.log.read_text())}
    expected = dict.fromkeys(WORDS, writes * REPEATS) | {"read": new_writes * REPEATS * len(WORDS)}
    equal("Spark reads only new records, and has exact counts", counts, expected)


def applications():
    create("text", 2)
    create("counts", 2)
    write_words(SOURCE)
    run_spark(SOURCE, 1, 1)
    with copier("*", "--accept-loss", "*-repartition") as copy:
        run_streams(SOURCE, 1)
        with clients.load() as committed:
            write_words(SOURCE)
            copy.expect("of 7 topics")
            clients.kill_in_turn(copy)
            clients.results(admin.create_partitions([NewPartitions("load-plain", 4)]))
            write("load-plain", numbered(5, partition=3))
            migrate("verify", "load-*")
        wait_for(
            "the session of Streams expires",
            20,
            lambda: not clients.results(admin.describe_consumer_groups(["words"]))[0].members,
        )
        migrate("groups", "*", "--group", "words")
        migrate("finish", "*")
    check("no partition stops", "stopped:" not in copy.log.read_text(), copy.log.read_text())
    clients.check_load(committed)
    check("Kafka has compacted", len(read(SOURCE, "load-compacted")) < len(committed))
    migrate("verify", "*")
    write_words(TARGET)
    equal("Streams uses its old state", run_streams(TARGET, 3), 0)
    run_spark(TARGET, 3, 2)


def kafka_features():
    create("huge", 1, {"max.message.bytes": "20000000", "message.timestamp.type": "LogAppendTime"})
    write("huge", [*numbered(2), {"value": bytes(11 << 20)}, {"value": bytes(9 << 20)}])
    migrate("copy", "huge", "--dry-run", says="above Sluice's limit")
    migrate("copy", "huge", status=1, says="offset 2 exceeds 10 MiB")
    migrate("verify", "huge", "--timeout", "1s", status=1, says="behind")
    Path("scram.properties").write_text(
        f"bootstrap.servers={os.environ['KAFKA_SCRAM_SERVER']}\n"
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"
        'sasl.jaas.config=ScramLoginModule required username="user" password="secret";\n'
    )
    options = ("--source-config", "scram.properties", "--topic", "huge", "--accept-loss", "huge")
    clients.sluice("migrate", "copy", "--once", *options, says="copied 1 records")
    consumer = Consumer(clients.settings(TARGET, group_id="test"))
    consumer.assign([TopicPartition("huge", 0, 0)])
    expected = (TIMESTAMP_LOG_APPEND_TIME, read(SOURCE, "huge")[0][4])
    equal("an append time and its type", consumer.poll(60).timestamp(), expected)


def check_high_offsets():
    write("far", numbered(3))
    migrate("copy", "far", says=f"starts at offset {STARTS['far']}")
    equal("records after several gap batches", read(TARGET, "far"), read(SOURCE, "far"))
    migrate("copy", "too-far", "--dry-run", status=1, says="above the limit of 2^43")


def truncation():
    """M8: the broker loses the end of a log in a crash, and other records take those offsets."""
    for topic in ("crash-cut", "crash-whole"):
        create(topic)
        write(topic, numbered(5))
    for topic in STARTS:
        create(topic)
        read(SOURCE, topic)  # the broker creates its log
    segment = Path("apache/crash-cut-0", "0" * 20 + ".log")
    size = segment.stat().st_size
    write("crash-cut", numbered(5))
    with copier("crash-*") as copy:
        copy.expect("copied 15 records")
        copy.process.send_signal(signal.SIGSTOP)
        os.kill(int(os.environ["SOURCE_PID"]), signal.SIGKILL)
        os.truncate(segment, size)
        for topic, start in STARTS.items():
            for file in Path(f"apache/{topic}-0").glob("0" * 20 + ".*"):
                file.rename(file.with_stem(f"{start:020}"))
        with java("KAFKA", SOURCE, "kafka.Kafka", "apache.properties"):
            equal("the offsets are reused", write("crash-cut", numbered(9))[0], 5)
            write("crash-whole", numbered(1))
            copy.process.send_signal(signal.SIGCONT)
            copy.expect("differs from the source at offset 5")
            copy.expect("copied 16 records")
            migrate("copy", "crash-cut", status=1, says="differs from the source at offset 5")
            check_high_offsets()


for case in (applications, kafka_features, truncation):
    if case.__name__ in (sys.argv[1:] or [case.__name__]):
        case()
finish("a migration from Apache Kafka")
