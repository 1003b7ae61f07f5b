"""A Faust or Quix Streams application that keeps a table, and prints it on request.

Usage: stream_tables.py faust|quix STATE_DIRECTORY

An event of the topic with the framework's name is "set KEY VALUE", "delete KEY" or "show".
All events have the same Kafka key.
"""

import json
import os
import sys

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")
KEYS = ("a", "b", "c", "d")


def show(table):
    values = {key: table.get(key) for key in KEYS if table.get(key)}
    print("table:", json.dumps(values), flush=True)


def run_faust(directory):
    import faust

    app = faust.App(
        "faust",
        broker=[f"kafka://{server}" for server in SERVERS],
        datadir=directory,
        store="memory://",
        topic_partitions=1,
        topic_replication_factor=len(SERVERS),
        web_enabled=False,
        stream_recovery_delay=0,
        worker_redirect_stdouts=False,
    )
    table = app.Table("table", partitions=1)

    @app.agent(app.topic("faust", value_serializer="raw"))
    async def apply(events):
        async for event in events:
            action, *words = event.decode().split()
            if action == "set":
                table[words[0]] = words[1]
            elif action == "delete":
                table.pop(words[0], None)
            else:
                show(table)

    @app.task
    async def announce():
        print("started", flush=True)

    faust.Worker(app, loglevel="warning", quiet=True).execute_from_commandline()


def run_quix(directory):
    from quixstreams import Application

    def apply(event, state):
        action, *words = event.split()
        if action == "set":
            state.set(words[0], words[1])
        elif action == "delete":
            state.delete(words[0])
        else:
            show(state)

    app = Application(
        broker_address=",".join(SERVERS),
        consumer_group="quix",
        auto_offset_reset="earliest",
        state_dir=directory,
        commit_every=1,
        loglevel="WARNING",
    )
    app.dataframe(app.topic("quix", value_deserializer="str")).update(apply, stateful=True)
    print("started", flush=True)
    app.run()


{"faust": run_faust, "quix": run_quix}[sys.argv[1]](sys.argv[2])
