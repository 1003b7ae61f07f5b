"""See migrate_losses.sh."""

from concurrent.futures import ThreadPoolExecutor

from checks import equal, finish
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from migrate_clients import (
    SOURCE,
    TARGET,
    create,
    migrate,
    numbered,
    read,
    results,
    settings,
    sluice,
    write,
)


def trim(servers, topic, offset):
    admin = AdminClient(settings(servers))
    results(admin.delete_records([TopicPartition(topic, 1, offset)]))


def copy(topic, config=None):
    create(topic, 2, config)
    write(topic, numbered(10) + numbered(10, partition=1))
    migrate("copy", topic)


def trimmed_copy(topic, offset, config=None):
    copy(topic, config)
    trim(TARGET, topic, offset)
    loss = f"partition 1: offsets 0 to {offset - 1} were deleted from the copy"
    migrate("finish", topic, status=1, says=loss)
    migrate("finish", topic, "--accept-loss", topic, says="accepted a loss")
    if config and "retention.bytes" in config:
        migrate("verify", topic, says=f"offsets 0 to {offset - 1} were not compared")
    else:
        migrate("verify", topic, status=1, says="offset 0 is missing in the copy")


def both_trimmed():
    copy("both")
    for servers in SOURCE, TARGET:
        trim(servers, "both", 4)
    migrate("finish", "both")
    migrate("verify", "both", says="equal")


def commit(servers, offset):
    consumer = Consumer(settings(servers, group_id="billing"))
    consumer.commit(offsets=[TopicPartition("again", 0, offset)], asynchronous=False)
    consumer.close()


def starting_again():
    copy("again")
    commit(SOURCE, 1)
    migrate("groups", "again", "--group", "billing", says="moved")
    commit(TARGET, 4)
    trim(TARGET, "again", 10)
    migrate("finish", "again", status=1, says="Delete the stream to start again")
    sluice("stream", "delete", "again", status=1, says="group 'billing' (has moved here")
    sluice("stream", "delete", "again", "--force")
    migrate("copy", "again")
    sluice("group", "reset", "billing", "--create", "--stream", "again", "--offsets", "0:4")
    migrate("groups", "again", "--group", "billing", status=1, says="but at 4 in Sluice")
    migrate("finish", "again")
    equal("the new copy is complete", read(TARGET, "again"), read(SOURCE, "again"))
    sluice("stream", "delete", "again", says="readers that are not running")


with ThreadPoolExecutor(6) as pool:
    cases = [
        pool.submit(trimmed_copy, "all", 10),
        pool.submit(trimmed_copy, "one", 1),
        pool.submit(trimmed_copy, "table", 3, {"cleanup.policy": "compact,delete"}),
        pool.submit(trimmed_copy, "sized", 3, {"retention.bytes": "1000000000"}),
        pool.submit(both_trimmed),
        pool.submit(starting_again),
    ]
    for case in cases:
        case.result()
finish("migrations with losses")
