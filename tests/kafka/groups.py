"""Two consumers share a topic in each kind of group. On Sluice, their coordinator is killed."""

import os
import subprocess
from collections.abc import Callable

from checks import TIMEOUT_FACTOR, check, equal, until
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    ConsumerGroupType,
    KafkaError,
    Producer,
)
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from harness import run

SERVER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0}
ON_SLUICE = os.environ["KAFKA_SERVER"] == "sluice"
TOPIC = "shared"
TIMEOUT_S = 120
CONSUMER_GROUP = 'KIP-848 "ü"/*'
GROUPS = {
    "eager": {"partition.assignment.strategy": "range"},
    "cooperative": {"partition.assignment.strategy": "cooperative-sticky"},
    CONSUMER_GROUP: {"group.protocol": "consumer"},
}

# Once librdkafka has seen every broker fail, it discards them all and bootstraps again. Its cache
# of coordinators keeps the discarded ones, and sends nothing until one is unused for this long.
admin = AdminClient(SERVER | {"metadata.max.age.ms": 500})
producer = Producer(SERVER | {"enable.idempotence": True})
written: list[int] = []
received: dict[str, list[int]] = {group: [] for group in GROUPS}


class Member:
    def __init__(self, group: str, subscription: str, like: str = "") -> None:
        self.group = group
        self.rebalances = 0
        settings = {"group.id": group, "auto.offset.reset": "earliest"}
        self.consumer = Consumer(SERVER | GROUPS[like or group] | settings)
        self.consumer.subscribe([subscription], on_assign=self.count, on_revoke=self.count)

    def count(self, _consumer: Consumer, partitions: list) -> None:
        self.rebalances += bool(partitions)

    def poll(self) -> None:
        for message in self.consumer.consume(100, 0.02):
            if not message.error():
                received[self.group].append(int(message.value()))


members: list[Member] = []


def poll_until(what: str, condition: Callable[[], bool]) -> None:
    def is_met() -> bool:
        if condition():
            return True
        for member in members:
            member.poll()
        return False

    if not until(TIMEOUT_S / TIMEOUT_FACTOR, is_met, pause_s=0):
        raise TimeoutError(what)
    check(what, True)


def await_shares(count: int) -> None:
    poll_until(
        f"each member has {count} partitions",
        lambda: all(len(m.consumer.assignment()) == count for m in members),
    )


def has_committed_all(group: str) -> bool:
    request = [ConsumerGroupTopicPartitions(group)]
    future = admin.list_consumer_group_offsets(request, request_timeout=2)[group]
    if future.exception():
        return False
    return sum(p.offset for p in future.result().topic_partitions) == len(written)


def transfer_records(partitions: int) -> None:
    for value in range(len(written), len(written) + 60):
        producer.produce(TOPIC, str(value), partition=value % partitions)
        written.append(value)
    equal("the records are written", producer.flush(TIMEOUT_S), 0)
    poll_until("all groups commit them", lambda: all(map(has_committed_all, GROUPS)))
    for group, values in received.items():
        equal(f"{group} has read each record once", sorted(values), written)


def members_share_partitions() -> None:
    admin.create_topics([NewTopic(TOPIC, 4)])[TOPIC].result()
    members.extend(Member(group, TOPIC) for group in GROUPS)
    await_shares(4)
    members.extend(Member(group, "^sha.*") for group in GROUPS)
    await_shares(2)
    transfer_records(4)  # the coordinator rebalances only groups with commits in all partitions
    admin.create_partitions([NewPartitions(TOPIC, 6)])[TOPIC].result()
    await_shares(3)
    poll_until(
        "the producer finds the partitions",
        lambda: len(producer.list_topics(TOPIC).topics[TOPIC].partitions) == 6,
    )
    transfer_records(6)
    for group, future in admin.describe_consumer_groups(list(GROUPS)).items():
        shares = [len(m.assignment.topic_partitions) for m in future.result().members]
        equal(f"{group} is described", shares, [3, 3])
    poll_until(
        "the groups are listed",
        lambda: (
            sorted(g.group_id for g in admin.list_consumer_groups().result().valid)
            == sorted(GROUPS)
        ),
    )


def control_node(action: str, node: int) -> None:
    command = [os.environ["COMPAT_CLUSTER"], action, str(node), "--dir", os.environ["COMPAT_DIR"]]
    subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_S)


def members_outlive_their_coordinator() -> None:
    """Every node is killed in turn, so each group loses its coordinator at least once."""
    if not ON_SLUICE:
        return
    before = [m.rebalances for m in members]
    for node in (1, 2, 3):
        control_node("kill", node)
        transfer_records(6)
        control_node("start", node)
    equal("no group has rebalanced", [m.rebalances for m in members], before)


def members_change_their_protocol() -> None:
    """Replaces the members of the classic groups one by one, with KIP-848 and back."""
    for like in (CONSUMER_GROUP, ""):
        for _ in range(2):
            for group in GROUPS:
                old = next(m for m in members if m.group == group)
                members.remove(old)
                if group == CONSUMER_GROUP:
                    members.append(old)
                else:
                    old.consumer.close()
                    members.append(Member(group, TOPIC, like))
            await_shares(3)
            transfer_records(6)
        expected = ConsumerGroupType.CONSUMER if like else ConsumerGroupType.CLASSIC
        poll_until(
            f"the groups have the type {expected.name}",
            lambda t=expected: all(
                future.result().type == t
                for future in admin.describe_consumer_groups(["eager", "cooperative"]).values()
            ),
        )


def only_empty_groups_are_deleted() -> None:
    for group, future in admin.delete_consumer_groups(list(GROUPS)).items():
        equal(f"{group} is in use", future.exception().args[0].code(), KafkaError.NON_EMPTY_GROUP)
    for _ in GROUPS:
        members.pop(0).consumer.close()
    await_shares(6)
    transfer_records(6)
    while members:
        members.pop().consumer.close()
    for group in GROUPS:
        poll_until(
            f"{group} is deleted",
            lambda g=group: admin.delete_consumer_groups([g])[g].exception() is None,
        )


run(
    "consumer groups",
    members_share_partitions,
    members_outlive_their_coordinator,
    members_change_their_protocol,
    only_empty_groups_are_deleted,
)
