"""Replays bug reports about metadata, topic settings and authentication."""

import hashlib
import hmac
import os
from base64 import b64decode, b64encode

from checks import check, equal, until
from client_kafka import NODES
from common import addresses
from harness import run, soon
from reports_client import (
    APPEND,
    DELETE,
    ON_SLUICE,
    SUBTRACT,
    Client,
    Topic,
    create_topic,
    error,
    field,
    result,
    unique_name,
)

USER, SECRET = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]


def scram(first: str, wrong_nonce: str = "") -> str:
    """Authenticates with this first message, and returns the error."""
    client = Client((NODES if ON_SLUICE else addresses("KAFKA_SCRAM_SERVER"))[1], anonymous=True)
    client.call("SaslHandshake", mechanism="SCRAM-SHA-256")
    response = client.call("SaslAuthenticate", auth_bytes=f"n,,{first}")
    if error(response) != "NONE":
        return error(response)
    nonce, salt, iterations = (part[2:] for part in response["auth_bytes"].split(","))
    salted = hashlib.pbkdf2_hmac("sha256", SECRET.encode(), b64decode(salt), int(iterations))
    key, final = hmac.digest(salted, b"Client Key", "sha256"), f"c=biws,r={wrong_nonce or nonce}"
    transcript = f"{first},{response['auth_bytes']},{final}".encode()
    signature = hmac.digest(hashlib.sha256(key).digest(), transcript, "sha256")
    proof = b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True))).decode()
    return error(client.call("SaslAuthenticate", auth_bytes=f"{final},p={proof}"))


def scram_extension() -> None:
    """https://github.com/redpanda-data/redpanda/issues/28147"""
    equal("an extension is ignored", scram(f"n={USER},r=abc,tokenauth=false"), "NONE")


def scram_without_user() -> None:
    """https://github.com/redpanda-data/redpanda/pull/12042"""
    equal("an error response", scram("n=,r=abc"), "SASL_AUTHENTICATION_FAILED")


def scram_wrong_nonce() -> None:
    """https://github.com/redpanda-data/redpanda/issues/3015"""
    equal("only the client's nonce", scram(f"n={USER},r=abc", "abc"), "SASL_AUTHENTICATION_FAILED")


def newer_api_versions() -> None:
    """https://github.com/dpkp/kafka-python/issues/2602, about Event Hubs"""
    client = Client(NODES[1])
    client.send("ApiVersions", version=99)
    response = client.receive("ApiVersions", 0)
    equal("the error", error(response), "UNSUPPORTED_VERSION")
    check("the supported versions", response["api_keys"])
    equal("the connection stays open", error(client.call("ApiVersions", version=2)), "NONE")


def validate_only() -> None:
    """https://github.com/redpanda-data/redpanda/issues/7946"""
    topic, new = Topic(), unique_name()
    for name, settings, expected in (
        (topic.name, {}, "TOPIC_ALREADY_EXISTS"),
        ("..", {}, "INVALID_TOPIC_EXCEPTION"),
        ("a b", {}, "INVALID_TOPIC_EXCEPTION"),
        (new, {}, "NONE"),
        (new, {"retention.ms": "soon"}, "INVALID_CONFIG"),
        (new, {}, "NONE"),
    ):
        response = create_topic(topic.client, name, settings, validate_only=True)
        equal(f"{name} with {settings}", error(response), expected)


def automatic_creation() -> None:
    """https://github.com/redpanda-data/redpanda/issues/1256"""
    topic = Topic()
    topic.delete()
    equal("Produce creates no topic", topic.produce(-1), "UNKNOWN_TOPIC_OR_PARTITION")
    twice = [{"name": topic.name}] * 2
    check(
        "Metadata does",
        until(10, lambda: error(topic.client.call("Metadata", topics=twice)) == "NONE"),
    )
    equal("the first write", topic.produce(-1), 0)
    equal("it is listed once", len(topic.client.call("Metadata", topics=twice)["topics"]), 1)
    response = topic.client.call("Metadata", topics=[{"name": None, "topic_id": topic.id}])
    equal("the old id", error(response), "UNKNOWN_TOPIC_ID")
    for name in "", ".", "a b":
        for allow in False, True:
            request = {"topics": [{"name": name}], "allow_auto_topic_creation": allow}
            outcome = error(topic.client.call("Metadata", **request))
            equal(str(request), outcome, "INVALID_TOPIC_EXCEPTION")


def internal_topic() -> None:
    """https://github.com/redpanda-data/redpanda/pull/31234"""
    client, topics = Client(NODES[1]), [{"name": "__consumer_offsets"}]
    soon("it is internal", lambda: result(client.call("Metadata", topics=topics), "is_internal"), 1)
    resource = {"resource_name": "__consumer_offsets", "configuration_keys": ["cleanup.policy"]}
    response = client.call("DescribeConfigs", resources=[{"resource_type": 2, **resource}])
    equal("its policy", result(response, "value"), "compact")


def misspelled_setting() -> None:
    """https://github.com/redpanda-data/redpanda/issues/2596"""
    response = create_topic(Client(NODES[1]), unique_name(), {"cleanup-policy": "compact"})
    equal("the error", error(response), "INVALID_CONFIG")
    check("it names the setting", "cleanup-policy" in field(response, "error_message"))


def incremental_changes() -> None:
    """https://github.com/redpanda-data/redpanda/issues/1502
    https://github.com/redpanda-data/redpanda/issues/12372"""
    topic = Topic({"cleanup.policy": "compact"})
    expected = topic.settings() | {"delete.retention.ms": "0"}
    topic.alter("delete.retention.ms", "0")
    soon("only that setting changes", topic.settings, expected)
    for operation, value, policy in (
        (APPEND, "delete", "compact,delete"),
        (SUBTRACT, "delete", "compact"),
        (DELETE, "ignored", "delete"),
    ):
        topic.alter("cleanup.policy", value, operation)
        soon(policy, topic.settings, expected | {"cleanup.policy": policy})


def settings_written_back() -> None:
    """https://github.com/redpanda-data/redpanda/pull/1512"""
    topic = Topic({"cleanup.policy": "delete, compact", "max.compaction.lag.ms": "1000"})
    settings = topic.settings()
    configs = [{"name": name, "value": value} for name, value in settings.items()]
    response = topic.client.call("AlterConfigs", resources=[{**topic.resource, "configs": configs}])
    equal("all described settings are accepted", error(response), "NONE")
    equal("also for a copy", Topic(settings).settings(), settings)


run(
    "reports about administration",
    scram_extension,
    scram_without_user,
    scram_wrong_nonce,
    newer_api_versions,
    validate_only,
    automatic_creation,
    internal_topic,
    misspelled_setting,
    incremental_changes,
    settings_written_back,
)
