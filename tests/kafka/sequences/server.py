"""Applies operations to one server, as a client that routes them and remembers its members."""

import itertools
from dataclasses import dataclass, field
from typing import Any

import batches
from checks import wait_for
from client_kafka import APIS, STRUCTS, Message, find_values
from operations import TIMEOUT_MS, Operation, Own
from reports_client import (
    EARLIEST,
    RETRIED,
    SET,
    TOPIC_RESOURCE,
    Client,
    create_topic,
    error,
    result,
)

BARRIER, BARRIER_VALUES = "barrier", itertools.count(1000000)
CHANGES_METADATA = {
    "CreateTopics",
    "DeleteTopics",
    "CreatePartitions",
    "AlterConfigs",
    "IncrementalAlterConfigs",
}
NEEDS_LEADER = {"Produce", "Fetch", "ListOffsets", "DeleteRecords"}
HEARTBEATS_TO_SETTLE = 3  # one revokes, one gets the new partitions, and one confirms them


@dataclass
class Member:
    id: str = ""
    generation: int = 0
    owned: list[Message] = field(default_factory=list)


def resolve(value: Any, member: Member) -> Any:
    if isinstance(value, Own):
        later = 1000 if value is Own.LATER_GENERATION else 0
        return member.id if value is Own.MEMBER else member.generation + later
    return batches.encode(value) if isinstance(value, batches.Batch) else value


def build(tag: str, version: int, message: Message, member: Member) -> Message:
    """Returns the fields that the version has, with the member's values and encoded batches."""
    out = {}
    for spec in STRUCTS[tag].fields:
        if spec.name in message and version in spec.versions:
            value = resolve(message[spec.name], member)
            if spec.kind == "STRUCT" and value is not None:
                value = [build(spec.struct, version, element, member) for element in value]
            out[spec.name] = value
    return out


class Server:
    def __init__(self, address: tuple[str, int], software: str) -> None:
        """`software` is the name in ApiVersions, by which Sluice chooses a consumer's codecs."""
        self.members: dict[str, Member] = {}
        self.control = Client(address, "sequences", tls=False)
        create_topic(self.control, BARRIER, {})
        self.control.call("FindCoordinator", coordinator_keys=[BARRIER])  # Kafka starts one now
        self.brokers = {}
        for broker in self.control.call("Metadata", topics=[])["brokers"]:
            client = Client((broker["host"], broker["port"]), "sequences", tls=False)
            client.announce(software)
            self.brokers[broker["node_id"]] = client

    def close(self) -> None:
        for client in (self.control, *self.brokers.values()):
            client.close()

    def delete_topics(self, prefix: str) -> None:
        names = find_values(self.control.call("Metadata", topics=None), "name")
        topics = [{"name": name} for name in names if name.startswith(prefix)]
        self.control.call("DeleteTopics", topics=topics, timeout_ms=TIMEOUT_MS)

    def route(self, operation: Operation) -> Client:
        """Returns the partition's leader, or a broker that knows why there is none."""
        if operation.api in NEEDS_LEADER:
            (topic,) = operation.request.get("topics") or operation.request["topic_data"]
            (partition,) = topic.get("partitions") or topic["partition_data"]
            index = partition.get("partition_index", partition.get("partition"))
            index = partition.get("index", index)
            topics = [{"name": topic.get("name", topic.get("topic"))}]
            metadata = self.control.call("Metadata", topics=topics, allow_auto_topic_creation=False)
            for listed in metadata["topics"][0]["partitions"]:
                if listed["partition_index"] == index:
                    return self.brokers[listed["leader_id"]]
        return self.brokers[min(self.brokers)]

    def send(self, operation: Operation, member: Member, client: Client | None = None) -> Message:
        api, version, _ = operation
        request = build(APIS[api].request, version, operation.request, member)
        response: Message = {}

        def attempt() -> bool:
            target = client or self.route(operation)
            target.send(api, version=version, **request)
            response.update(target.receive(api, version))
            return error(response) not in RETRIED

        wait_for(lambda: f"{api}: {response}", 10, attempt)
        return response

    def await_metadata(self) -> None:
        """Brokers apply changes in order, but after the response. A change is complete when a
        broker shows the second of two later ones."""
        resource = {"resource_type": TOPIC_RESOURCE, "resource_name": BARRIER}
        for _ in range(2):
            value = str(next(BARRIER_VALUES))
            config = {"name": "segment.ms", "value": value, "config_operation": SET}
            self.control.call(
                "IncrementalAlterConfigs", resources=[resource | {"configs": [config]}]
            )
            query = [resource | {"configuration_keys": ["segment.ms"]}]

            def is_shown(query: list[Message] = query, value: str = value) -> bool:
                responses = [
                    c.call("DescribeConfigs", resources=query) for c in self.brokers.values()
                ]
                return list(find_values(responses, "value")) == [value] * len(responses)

            wait_for("the brokers show a changed setting", 10, is_shown)

    def join(self, operation: Operation, member: Member) -> Message:
        response = self.send(operation, member)
        if error(response) == "MEMBER_ID_REQUIRED":
            member.id = response["member_id"]
            response = self.send(operation, member)
        if error(response) == "NONE":
            member.id, member.generation = response["member_id"], response["generation_id"]
        return response

    def subscribe(self, operation: Operation, member: Member) -> Message:
        member.id = "member"
        for _ in range(HEARTBEATS_TO_SETTLE):
            request = operation.request | {"topic_partitions": member.owned}
            response = self.send(operation._replace(request=request), member)
            if error(response) != "NONE" or response["member_epoch"] < 0:
                break
            member.generation = response["member_epoch"]
            member.owned = response["assignment"]["topic_partitions"]
        return response

    def list_groups(self, operation: Operation, member: Member) -> Message:
        parts = [self.send(operation, member, client) for client in self.brokers.values()]
        groups = [group for part in parts for group in part["groups"]]
        return {"error_code": max(part["error_code"] for part in parts), "groups": groups}

    def list_offsets(self, operation: Operation, member: Member) -> Message:
        """Adds the partition's start to the response."""
        (topic,) = operation.request["topics"]
        partitions = [topic["partitions"][0] | {"timestamp": EARLIEST}]
        request = operation.request | {"topics": [topic | {"partitions": partitions}]}
        start = result(self.send(operation._replace(request=request), member), "offset")
        return self.send(operation, member) | {"start": start}

    def apply(self, operation: Operation) -> Message:
        group = operation.request.get("group_id", "")
        member = self.members.setdefault(group, Member())
        handler = {
            "JoinGroup": self.join,
            "ConsumerGroupHeartbeat": self.subscribe,
            "ListOffsets": self.list_offsets,
            "ListGroups": self.list_groups,
        }.get(operation.api, self.send)
        response = handler(operation, member)
        succeeded = error(response) == "NONE"
        if succeeded and operation.api in CHANGES_METADATA:
            self.await_metadata()
        if succeeded and (operation.api == "LeaveGroup" or response.get("member_epoch") == -1):
            del self.members[group]
        return response
