"""Administers topics with confluent-kafka's admin client."""

import os
from concurrent.futures import Future
from typing import Any

from checks import check, equal
from confluent_kafka import KafkaException, Producer, TopicCollection, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
)
from harness import run, soon

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
admin = AdminClient({"bootstrap.servers": SERVERS})


def result(futures: dict[Any, Future]) -> Any:
    """Returns the only result, or the name of its error."""
    (future,) = futures.values()
    try:
        return future.result()
    except KafkaException as error:
        return error.args[0].name()


def create(name: str, partitions: int = 1, **options: Any) -> str | None:
    error = result(admin.create_topics([NewTopic(name, partitions, **options)]))
    if not error:
        soon(f"{name} is listed", lambda: partition_count(name), partitions)
    return error


def partition_count(name: str) -> int | None:
    topic = admin.list_topics().topics.get(name)
    return len(topic.partitions) if topic else None


def settings(name: str) -> dict[str, ConfigEntry]:
    return result(admin.describe_configs([ConfigResource("topic", name)]))


def overrides(name: str) -> dict[str, str]:
    dynamic_topic_config = 1
    return {k: e.value for k, e in settings(name).items() if e.source == dynamic_topic_config}


def alter(name: str, *changes: tuple[str, str, str | None], **options: bool) -> str | None:
    entries = [
        ConfigEntry(key, value, incremental_operation=AlterConfigOpType[operation])
        for operation, key, value in changes
    ]
    resource = ConfigResource("topic", name, incremental_configs=entries)
    return result(admin.incremental_alter_configs([resource], **options))


def cluster() -> None:
    described = admin.describe_cluster().result()
    equal("brokers", {f"{n.host}:{n.port}" for n in described.nodes}, set(SERVERS.split(",")))
    equal("length of the cluster id", len(described.cluster_id), 22)
    broker = result(admin.describe_configs([ConfigResource("broker", "1")]))
    equal("num.partitions", broker["num.partitions"].value, "1")
    equal("log.cleanup.policy", broker["log.cleanup.policy"].value, "delete")


def create_and_delete() -> None:
    def topic_id() -> str:
        return str(result(admin.describe_topics(TopicCollection(["life"]))).topic_id)

    equal("create", create("life", 3), None)
    first_id = topic_id()
    equal("create again", create("life"), "TOPIC_ALREADY_EXISTS")
    equal("delete", result(admin.delete_topics(["life"])), None)
    soon("it is no longer listed", lambda: partition_count("life"), None)
    equal("delete again", result(admin.delete_topics(["life"])), "UNKNOWN_TOPIC_OR_PART")
    equal("recreate", create("life"), None)
    check("the new topic has a new id", topic_id() != first_id)


def invalid_topics() -> None:
    for name in ("a b", ".", "..", "@kafka:0", "x" * 250):
        equal(f"name {name}", create(name), "TOPIC_EXCEPTION")
    equal("no partitions", create("bad", 0), "INVALID_PARTITIONS")
    equal("too many replicas", create("bad", replication_factor=4), "INVALID_REPLICATION_FACTOR")
    for key, value in (
        ("no.such.setting", "1"),
        ("retention.ms", "soon"),
        ("retention.ms", "-2"),
        ("retention.ms", str(2**63)),
        ("cleanup.policy", "shred"),
        ("min.cleanable.dirty.ratio", "1.5"),
        ("min.insync.replicas", "0"),
    ):
        equal(f"{key}={value}", create("bad", config={key: value}), "INVALID_CONFIG")
    lags = {"min.compaction.lag.ms": "200000", "max.compaction.lag.ms": "100000"}
    equal("contradictory lags", create("bad", config=lags), "INVALID_CONFIG")
    equal("validation", result(admin.create_topics([NewTopic("bad", 1)], validate_only=True)), None)
    equal("nothing was created", partition_count("bad"), None)


def unusual_topics() -> None:
    wanted = {
        "retention.ms": "1000",
        "retention.bytes": "0",
        "max.message.bytes": "16000000",
        "min.insync.replicas": "3",
        "message.timestamp.after.max.ms": str(2**63 - 1),
        "unclean.leader.election.enable": "true",
        "leader.replication.throttled.replicas": "0:1,1:1",
    }
    name = "n" * 249
    equal("a long name and extreme settings", create(name, config=wanted), None)
    equal("they are described as sent", overrides(name), wanted)
    defaults = {key: entry.value for key, entry in settings(name).items() if key not in wanted}
    equal("every default is accepted", create("copy", config=defaults), None)
    equal("an assignment", create("assigned", 2, replica_assignment=[[1], [1]]), None)


def add_partitions() -> None:
    def grow(name: str, count: int, **options: bool) -> str | None:
        return result(admin.create_partitions([NewPartitions(name, count)], **options))

    create("growing")
    equal("validation", grow("growing", 9, validate_only=True), None)
    equal("from 1 to 5", grow("growing", 5), None)
    soon("all are listed", lambda: partition_count("growing"), 5)
    equal("the same count", grow("growing", 5), "INVALID_PARTITIONS")
    equal("fewer", grow("growing", 2), "INVALID_PARTITIONS")
    equal("a missing topic", grow("missing", 2), "UNKNOWN_TOPIC_OR_PART")


def change_settings() -> None:
    wanted = {"retention.ms": "90500", "segment.bytes": "52428800", "max.message.bytes": "2000"}
    create("tuned", config=wanted)
    equal("as created", overrides("tuned"), wanted)
    forever = ("SET", "retention.ms", str(2**63 - 1))
    equal("validation", alter("tuned", forever, validate_only=True), None)
    equal("one bad value", alter("tuned", forever, ("SET", "segment.ms", "x")), "INVALID_CONFIG")
    equal("append to a number", alter("tuned", ("APPEND", "segment.ms", "1")), "INVALID_CONFIG")
    equal("nothing has changed", overrides("tuned"), wanted)

    changes = (("DELETE", "max.message.bytes", None), ("APPEND", "cleanup.policy", "compact"))
    equal("three changes", alter("tuned", forever, *changes), None)
    del wanted["max.message.bytes"]
    wanted |= {"retention.ms": forever[2], "cleanup.policy": "delete,compact"}
    soon("they are described", lambda: overrides("tuned"), wanted)
    equal("subtract", alter("tuned", ("SUBTRACT", "cleanup.policy", "delete")), None)
    soon("one policy is left", lambda: overrides("tuned")["cleanup.policy"], "compact")

    wanted = {"retention.bytes": "1000000"}
    resource = ConfigResource("topic", "tuned", set_config=wanted)
    equal("replace all", result(admin.alter_configs([resource])), None)
    soon("the others are reset", lambda: overrides("tuned"), wanted)
    soon("default retention", lambda: settings("tuned")["retention.ms"].value, "604800000")
    equal("describe a missing topic", settings("missing"), "UNKNOWN_TOPIC_OR_PART")
    equal("alter a missing topic", alter("missing", forever), "UNKNOWN_TOPIC_OR_PART")


def delete_records() -> None:
    def delete(name: str, offset: int) -> int | str:
        deleted = result(admin.delete_records([TopicPartition(name, 0, offset)]))
        return getattr(deleted, "low_watermark", deleted)

    def write_ten() -> None:
        for _ in range(10):
            producer.produce("trimmed", b"value", partition=0)
        producer.flush()

    create("trimmed")
    create("compacted", config={"cleanup.policy": "compact"})
    producer = Producer({"bootstrap.servers": SERVERS, "enable.idempotence": True})
    write_ten()
    result(admin.create_partitions([NewPartitions("trimmed", 2)]))
    write_ten()
    equal("past the end", delete("trimmed", 21), "OFFSET_OUT_OF_RANGE")
    equal("inside a batch", delete("trimmed", 4), 4)
    equal("before the start", delete("trimmed", 2), 4)
    equal("past the point at which a partition was added", delete("trimmed", 13), 13)
    start = result(admin.list_offsets({TopicPartition("trimmed", 0): OffsetSpec.earliest()}))
    equal("the new start", start.offset, 13)
    equal("to the end", delete("trimmed", -1), 20)
    equal("a compacted topic", delete("compacted", 0), "POLICY_VIOLATION")


run(
    "topic administration",
    cluster,
    create_and_delete,
    invalid_topics,
    unusual_topics,
    add_partitions,
    change_settings,
    delete_records,
)
