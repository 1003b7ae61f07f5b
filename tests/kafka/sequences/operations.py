"""Draws a sequence of operations. It depends only on the seed and the start time."""

import random
from enum import Enum
from typing import Any, NamedTuple

from batches import CODECS, Batch, Record, encode_subscription
from client_kafka import Message
from reports_client import APPEND, DELETE, EARLIEST, HIGHEST, LATEST, SET, SUBTRACT, TOPIC_RESOURCE

TIMEOUT_MS = 60000
SESSION_MS = 600000
HOUR_MS = 3600000
# No value makes a record expire, or compacts it, while a sequence runs.
SETTINGS = {
    "retention.ms": ("-1", "86400000", "604800000"),
    "retention.bytes": ("-1", "1073741824"),
    "cleanup.policy": ("delete", "compact", "compact,delete"),
    "compression.type": ("producer", "uncompressed", *CODECS[1:]),
    "max.message.bytes": ("20000", "2097152"),
    "message.timestamp.type": ("CreateTime", "LogAppendTime"),
    "message.timestamp.before.max.ms": (str(2 * HOUR_MS), str(2**63 - 1)),
    "delete.retention.ms": ("0", "86400000"),
    "min.cleanable.dirty.ratio": ("0.5", "1.0"),
    "segment.bytes": ("1048576", "1073741824"),
    "unclean.leader.election.enable": ("true", "false"),
}
BAD_VALUES = ("", "many", "-7", "1.5", None)


class Own(Enum):
    """Stands for a value that each server has chosen for the group's only member."""

    MEMBER = "id"
    GENERATION = "generation"
    LATER_GENERATION = "later generation"


class Operation(NamedTuple):
    api: str
    version: int
    request: Message  # may have fields that the version lacks


class Generator:
    """Each method that WEIGHTS names draws one operation."""

    def __init__(self, seed: int, prefix: str, start_ms: int) -> None:
        self.random, self.start_ms = random.Random(seed), start_ms
        self.topics = [f"{prefix}topic-{i}" for i in range(3)]
        self.groups = [f"{prefix}classic", f"{prefix}consumer", f"{prefix}manual"]

    def draw(self, count: int) -> list[Operation]:
        names = self.random.choices(list(WEIGHTS), list(WEIGHTS.values()), k=count)
        return [getattr(self, name)() for name in ["create_topic"] * 6 + names]

    def pick(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def mostly(self, usual: Any, *unusual: Any) -> Any:
        return usual if self.random.random() < 0.92 else self.pick(*unusual)

    def operation(self, api: str, first: int, last: int, **request: Any) -> Operation:
        return Operation(api, self.random.randint(first, last), request)

    def topic(self) -> str:
        usual = self.pick(self.topics[0], *self.topics)
        return self.mostly(usual, usual + "-other", usual + "-other", usual + " !", "")

    def partition(self) -> int:
        return self.mostly(self.pick(0, 0, 0, 1), 2, 3, 9, -1)

    def offset(self) -> int:
        return self.mostly(self.pick(0, self.random.randrange(12)), 40, 1 << 50, -5)

    def timestamp(self) -> int:
        return self.start_ms - 60000 + self.random.randrange(20)

    def group(self) -> str:
        return self.mostly(self.pick(*self.groups), self.groups[0] + "-other")

    def setting(self) -> Message:
        name = self.pick(*SETTINGS)
        value = self.mostly(self.pick(*SETTINGS[name]), *BAD_VALUES)
        return {"name": self.mostly(name, name, "no.such.setting"), "value": value}

    def settings(self) -> list[Message]:
        drawn = (self.setting() for _ in range(self.pick(0, 1, 1, 2)))
        return list({setting["name"]: setting for setting in drawn}.values())

    def resource(self, **fields: Any) -> list[Message]:
        return [{"resource_type": TOPIC_RESOURCE, "resource_name": self.topic(), **fields}]

    def change(self, api: str, first: int, last: int, **request: Any) -> Operation:
        request |= {"timeout_ms": TIMEOUT_MS, "validate_only": self.mostly(False, True)}
        return self.operation(api, first, last, **request)

    # ---- topics ----

    def create_topic(self) -> Operation:
        topic = {
            "name": self.mostly(self.topic(), "..", self.topics[0].ljust(250, "x")),
            "num_partitions": self.mostly(self.pick(1, 2, 2, 3), 0, -1, -2),
            "replication_factor": self.mostly(-1, 0, 1, 100),
            "configs": self.settings(),
        }
        return self.change("CreateTopics", 4, 7, topics=[topic] * self.mostly(1, 1, 2))

    def delete_topic(self) -> Operation:
        names = [self.topic()] * self.mostly(1, 2)
        topics = [{"name": name} for name in names]
        return self.change("DeleteTopics", 1, 6, topics=topics, topic_names=names)

    def add_partitions(self) -> Operation:
        topic = {"name": self.topic(), "count": self.pick(-1, 2, 3, 4), "assignments": None}
        return self.change("CreatePartitions", 0, 3, topics=[topic] * self.mostly(1, 2))

    def describe_topic(self) -> Operation:
        topics = [{"name": self.topic()}]
        return self.operation("Metadata", 4, 12, topics=topics, allow_auto_topic_creation=False)

    def replace_settings(self) -> Operation:
        configs = [setting | {"value": setting["value"] or "x"} for setting in self.settings()]
        return self.change("AlterConfigs", 0, 2, resources=self.resource(configs=configs))

    def change_settings(self) -> Operation:
        kind = self.mostly(self.pick(SET, SET, DELETE), APPEND, SUBTRACT)
        configs = [setting | {"config_operation": kind} for setting in self.settings()]
        resources = self.resource(configs=configs)
        if kind in (APPEND, SUBTRACT):  # one fault at a time
            resources[0]["resource_name"] = self.pick(*self.topics)
        return self.change("IncrementalAlterConfigs", 0, 1, resources=resources)

    def describe_settings(self) -> Operation:
        resources = self.resource(configuration_keys=list(SETTINGS))
        return self.operation("DescribeConfigs", 1, 4, resources=resources)

    # ---- records ----

    def data(self) -> bytes | None:
        text = self.pick(b"a", b"b", "ü".encode(), b"\xff\0", b"x" * 300)
        return self.mostly(text, None, None, b"")

    def record(self) -> Record:
        headers = [(self.pick(b"h", b"trace", b""), self.data()) for _ in range(self.pick(0, 0, 2))]
        return Record(self.timestamp(), self.data(), self.data(), tuple(headers))

    def produce(self) -> Operation:
        records = [self.record() for _ in range(self.random.randint(1, 5))]
        unusual = (
            {"timestamp": self.start_ms - 3 * HOUR_MS},
            {"timestamp": self.start_ms + 30 * HOUR_MS},
            {"value": self.random.randbytes(24000)},
            {"value": None},
        )
        records[-1] = records[-1]._replace(**self.mostly({}, *unusual))
        damage = self.mostly("", "", "crc", "count", "truncated")
        batch = Batch(self.pick(*CODECS), tuple(records), damage)
        partitions = [{"index": self.partition(), "records": batch}]
        return self.operation(
            "Produce",
            self.mostly(7, 3),
            9,
            acks=self.mostly(self.pick(-1, 1), -1 if damage else 2),
            timeout_ms=TIMEOUT_MS,
            topic_data=[{"name": self.topic(), "partition_data": partitions}],
        )

    def fetch(self) -> Operation:
        partition = {"partition": self.partition(), "fetch_offset": self.offset()}
        topic = {
            "topic": self.topic(),
            "partitions": [partition | {"partition_max_bytes": 1 << 20}],
        }
        return self.operation("Fetch", 10, 12, isolation_level=self.pick(0, 1), topics=[topic])

    def list_offsets(self) -> Operation:
        timestamp = self.pick(EARLIEST, LATEST, HIGHEST, 0, self.timestamp(), self.timestamp())
        partitions = [{"partition_index": self.partition(), "timestamp": timestamp}]
        topics = [{"name": self.topic(), "partitions": partitions}]
        first = self.mostly(7, 1) if timestamp == HIGHEST else 1
        return self.operation("ListOffsets", first, 7, replica_id=-1, topics=topics)

    def delete_records(self) -> Operation:
        partition = {"partition_index": self.partition(), "offset": self.mostly(self.offset(), -1)}
        topics = [{"name": self.topic(), "partitions": [partition]}]
        return self.change("DeleteRecords", 0, 2, topics=topics)

    # ---- groups ----

    def member(self, group: str) -> Message:
        generation = self.mostly(Own.GENERATION, Own.LATER_GENERATION)
        return {
            "group_id": group,
            "member_id": self.mostly(Own.MEMBER, "unknown"),
            "generation_id": generation,
            "generation_id_or_member_epoch": generation,
        }

    def commit(self) -> Operation:
        partition = {
            "partition_index": self.partition(),
            "committed_offset": self.random.randint(1, 50),
            "committed_metadata": self.pick("", "note", None),
        }
        oversized = partition | {"partition_index": 1, "committed_metadata": "m" * 4097}
        partitions = self.mostly([partition], [partition | {"partition_index": 0}, oversized])
        group = self.group()
        sender = self.pick(self.member(group), {"group_id": group})
        topics = [{"name": self.topic(), "partitions": partitions}]
        return self.operation("OffsetCommit", self.pick(2, 9), 9, topics=topics, **sender)

    def fetch_offsets(self) -> Operation:
        topics = self.pick(None, [{"name": self.topic(), "partition_indexes": [0, 1, 2]}])
        group = {"group_id": self.group(), "topics": topics}
        return self.operation("OffsetFetch", 2, 9, groups=[group], **group)

    def delete_offsets(self) -> Operation:
        topics = [{"name": self.topic(), "partitions": [{"partition_index": self.partition()}]}]
        return self.operation("OffsetDelete", 0, 0, group_id=self.group(), topics=topics)

    def join(self) -> Operation:
        metadata = encode_subscription([self.pick(*self.topics)])
        request = {
            "group_id": self.mostly(self.groups[0], ""),
            "member_id": self.mostly(Own.MEMBER, "unknown"),
            "session_timeout_ms": self.mostly(SESSION_MS, 10),
            "rebalance_timeout_ms": SESSION_MS,
            "protocol_type": "consumer",
            "protocols": [{"name": "range", "metadata": metadata}],
        }
        if fault := self.mostly({}, {"protocol_type": ""}, {"protocols": []}):
            # See hide_other_groups() in normalize.py.
            request |= fault | {"group_id": "refused-" + self.groups[0], "member_id": ""}
        return self.operation("JoinGroup", 2, 9, **request)

    def sync(self) -> Operation:
        assignments = [{"member_id": Own.MEMBER, "assignment": self.pick(b"", b"assignment")}]
        protocol = {"protocol_type": "consumer", "protocol_name": self.mostly("range", "other")}
        member = self.member(self.mostly(self.groups[0], *self.groups))
        return self.operation("SyncGroup", 0, 5, assignments=assignments, **protocol, **member)

    def heartbeat(self) -> Operation:
        member = self.member(self.mostly(self.groups[0], *self.groups))
        return self.operation("Heartbeat", 0, 4, **member)

    def leave(self) -> Operation:
        member = self.member(self.pick(*self.groups))
        return self.operation("LeaveGroup", 0, 5, members=[member], **member)

    def subscribe(self) -> Operation:
        return self.operation(
            "ConsumerGroupHeartbeat",
            1,
            1,
            group_id=self.groups[1],
            member_id=Own.MEMBER,
            member_epoch=self.mostly(Own.GENERATION, Own.LATER_GENERATION, -1, -1, -3),
            rebalance_timeout_ms=SESSION_MS,
            subscribed_topic_names=self.random.sample(self.topics, self.pick(1, 2)),
            server_assignor=self.mostly("uniform", "range", "other"),
        )

    def describe_group(self) -> Operation:
        group = [self.group()]
        api, last = self.pick(("DescribeGroups", 6), ("ConsumerGroupDescribe", 1))
        fields = {"groups": group, "group_ids": group}
        return self.operation(api, 0, last, include_authorized_operations=self.pick(0, 1), **fields)

    def list_groups(self) -> Operation:
        states, types = self.pick([], [], ["empty"]), self.pick([], [], ["Classic"], ["consumer"])
        return self.operation("ListGroups", 0, 5, states_filter=states, types_filter=types)

    def delete_group(self) -> Operation:
        return self.operation("DeleteGroups", 0, 2, groups_names=[self.group()])


WEIGHTS = {
    "create_topic": 7,
    "delete_topic": 1,
    "add_partitions": 2,
    "describe_topic": 1,
    "replace_settings": 1,
    "change_settings": 4,
    "describe_settings": 3,
    "produce": 24,
    "fetch": 12,
    "list_offsets": 10,
    "delete_records": 3,
    "commit": 8,
    "fetch_offsets": 5,
    "delete_offsets": 2,
    "join": 2,
    "sync": 3,
    "heartbeat": 1,
    "leave": 1,
    "subscribe": 2,
    "describe_group": 3,
    "list_groups": 1,
    "delete_group": 1,
}
