"""Replays bug reports about both group protocols and committed offsets."""

import struct
from typing import Any

from checks import check, equal, until
from client_kafka import NODES, Message, find_values
from harness import run, soon
from reports_client import ON_SLUICE, Client, Topic, error, field, result, unique_name


class Member:
    """A connection to a group's coordinator, with the identity from the latest join."""

    def __init__(self, group: str = "", instance: str | None = None, name: str = "") -> None:
        self.group, self.instance, self.id, self.epoch = group or unique_name(), instance, "", -1
        found = Client(NODES[1]).call("FindCoordinator", coordinator_keys=[self.group])
        self.client = Client((field(found, "host"), field(found, "port")), name)

    def call(self, operation: str, **request: Any) -> Message:
        identity = {"member_id": self.id, "group_instance_id": self.instance}
        return self.client.call(operation, group_id=self.group, **identity, **request)

    def join(self, topic: str = "t", **request: Any) -> Message:
        subscription = struct.pack(">hih", 0, 1, len(topic)) + topic.encode() + bytes(4)
        defaults = {
            "session_timeout_ms": 60000,
            "rebalance_timeout_ms": 60000,
            "protocol_type": "consumer",
            "protocols": [{"name": "range", "metadata": subscription}],
        }
        response = self.call("JoinGroup", **defaults | request)
        self.id, self.epoch = response["member_id"], response["generation_id"]
        return self.join(topic, **request) if error(response) == "MEMBER_ID_REQUIRED" else response

    def sync(self, assignment: str = "") -> str:
        own = [{"member_id": self.id, "assignment": assignment}]
        response = self.call("SyncGroup", version=4, generation_id=self.epoch, assignments=own)
        return result(response, "assignment")

    def heartbeat(self) -> str:
        return error(self.call("Heartbeat", generation_id=self.epoch))

    def reconcile(self, topic: Topic, epoch: int) -> Message:
        """Sends a complete KIP-848 heartbeat."""
        self.id = self.id or unique_name()
        response = self.client.call(
            "ConsumerGroupHeartbeat",
            group_id=self.group,
            member_id=self.id,
            member_epoch=epoch,
            instance_id=self.instance,
            rebalance_timeout_ms=60000,
            subscribed_topic_names=[topic.name],
            topic_partitions=[],
        )
        self.epoch = response["member_epoch"]
        return response

    def receives(self, topic: Topic, partitions: list[int]) -> bool:
        def assigned() -> bool:
            response = self.reconcile(topic, max(self.epoch, 0))
            topics = next(find_values(response, "topic_partitions"), [])
            return topics == [{"topic_id": topic.id, "partitions": partitions}]

        return until(10, assigned)

    def describe(self) -> Message:
        return self.client.call("DescribeGroups", version=5, groups=[self.group])["groups"][0]

    def commit(self, topic: Topic, offset: int, **fields: Any) -> str:
        topics = topic.partition(committed_offset=offset, **fields)
        return error(
            self.call("OffsetCommit", generation_id_or_member_epoch=self.epoch, topics=topics)
        )

    def committed(self, topic: Topic | None, partition: int = 0) -> list[int]:
        topics = topic and [{"name": topic.name, "partition_indexes": [partition]}]
        response = self.client.call("OffsetFetch", version=7, group_id=self.group, topics=topics)
        return list(find_values(response, "committed_offset"))

    def delete_offset(self, topic: Topic, partition: int = 0) -> str:
        topics = topic.partition(partition_index=partition)
        return error(self.client.call("OffsetDelete", group_id=self.group, topics=topics))


def abandoned_rebalance() -> None:
    """https://github.com/redpanda-data/redpanda/issues/3300"""
    first = Member()
    first.join(rebalance_timeout_ms=500)
    second = Member(first.group)
    equal("the silent member is removed", len(second.join(rebalance_timeout_ms=500)["members"]), 1)
    equal("and learns that", first.heartbeat(), "UNKNOWN_MEMBER_ID")
    soon("a leader that never syncs", lambda: second.describe()["group_state"], "Empty")


def join_outlasts_session() -> None:
    """https://github.com/redpanda-data/redpanda/pull/22749"""
    first = Member()
    first.join(rebalance_timeout_ms=7000)
    first.sync()
    second = Member(first.group)
    response = second.join(session_timeout_ms=6000, rebalance_timeout_ms=7000)
    equal("a waiting member does not expire", result(response, "leader"), second.id)


def static_member_restart() -> None:
    """https://github.com/redpanda-data/redpanda/issues/4189
    https://github.com/redpanda-data/redpanda/pull/23693"""
    topic, old = Topic(), Member(instance="a", name="old")
    old.join()
    old.sync("kept")
    new = Member(old.group, "a", "new")
    check("the leader skips the assignment", new.join()["skip_assignment"])
    equal("no rebalance", (new.epoch, new.sync("ignored")), (old.epoch, "kept"))
    outcomes = {old.heartbeat(), old.sync(), old.commit(topic, 1), error(old.join())}
    equal("the old process is fenced", outcomes, {"FENCED_INSTANCE_ID"})
    if ON_SLUICE:  # Apache Kafka 4.4 has the reported fault, too
        equal("the client id", field(new.describe(), "client_id"), "new")


def static_member_restart_before_sync() -> None:
    """https://github.com/apache/kafka/pull/8405"""
    old = Member(instance="a")
    old.join()
    equal("a new generation", Member(old.group, "a").join()["generation_id"], old.epoch + 1)


def offsets_of_recreated_topic() -> None:
    """https://github.com/redpanda-data/redpanda/pull/620"""
    topic, other, member = Topic(), Topic(), Member()
    topic.produce(-1, -1)
    equal("commits", [member.commit(topic, 2), member.commit(other, 7)], ["NONE"] * 2)
    topic.fetch(2, min_bytes=1, max_wait_ms=10)
    topic.delete()
    soon("the offset is deleted", lambda: member.committed(None), [7])
    equal("a late commit", member.commit(topic, 2), "UNKNOWN_TOPIC_OR_PARTITION")
    topic.create({})
    equal("the new topic has no offset", member.committed(topic), [-1])
    response = topic.fetch(2, min_bytes=1, max_wait_ms=10)
    equal("the old position", error(response), "OFFSET_OUT_OF_RANGE")


def deleted_offsets() -> None:
    """https://github.com/redpanda-data/redpanda/pull/8669"""
    topic, subscribed, member = Topic(), Topic(), Member()
    equal("an unknown group", member.delete_offset(topic), "GROUP_ID_NOT_FOUND")
    member.join(subscribed.name)
    member.sync()
    equal("a subscribed topic", member.delete_offset(subscribed), "GROUP_SUBSCRIBED_TO_TOPIC")
    member.commit(topic, 5)
    topic.grow(2)
    equal("a commit to an added partition", member.commit(topic, 6, partition_index=1), "NONE")
    for partition, remaining in (1, [5]), (0, []):
        equal("deletion", member.delete_offset(topic, partition), "NONE")
        equal(f"partition {partition} has no offset", member.committed(topic, partition), [-1])
        equal("the remaining offsets", member.committed(None), remaining)


def fenced_member_rejoins() -> None:
    """https://github.com/apache/kafka/pull/21305"""
    topic, member = Topic(), Member()
    check("the first assignment", member.receives(topic, [0]))
    topic.grow(2)
    check("an added partition", member.receives(topic, [0, 1]))
    equal("a wrong epoch", error(member.reconcile(topic, 100)), "FENCED_MEMBER_EPOCH")
    equal("epoch 0", error(member.reconcile(topic, 0)), "NONE")
    check("the assignment is sent again", member.receives(topic, [0, 1]))
    topic.delete()
    topic.create({})
    check("a recreated topic", member.receives(topic, [0]))


def removed_static_member() -> None:
    """https://github.com/apache/kafka/pull/16047"""
    topic, old = Topic(), Member(instance="a")
    check("the first assignment", old.receives(topic, [0]))
    new = Member(old.group, "a")
    equal("a second process", error(new.reconcile(topic, 0)), "UNRELEASED_INSTANCE_ID")
    new.client.call("LeaveGroup", group_id=old.group, members=[{"group_instance_id": "a"}])
    check("takes over after the removal", new.receives(topic, [0]))
    equal("the old process", error(old.reconcile(topic, old.epoch)), "FENCED_INSTANCE_ID")


run(
    "reports about groups",
    abandoned_rebalance,
    join_outlasts_session,
    static_member_restart,
    static_member_restart_before_sync,
    offsets_of_recreated_topic,
    deleted_offsets,
    fenced_member_rejoins,
    removed_static_member,
)
