"""Takes the administrator's snapshot of the cluster, which a refused request must not change."""

import functools

import wire
from common import ACCOUNT, OK, OTHER_ACCOUNT
from cryptography.hazmat.primitives.asymmetric import x25519

BACKUP_KEY = x25519.X25519PrivateKey.generate()
BACKUP_REQUEST = {"to": wire.public_key(BACKUP_KEY).hex()}


@functools.cache
def parse_item(digits):
    """Returns (name, content) of a backup item, or None if controls are allowed to change it."""
    data = bytes.fromhex(digits)
    ((kind, item),) = wire.decode("BackupItem", data).items()
    info = item.get("stream", item)
    name = info.get("name") or info.get("id") or info.get("account")
    kind = item.get("type", kind).lower()
    # Mappings have generated names, and a connection's name may be derived.
    generated = (kind == "connection" and "victim" not in name) or name.startswith("mapping:")
    generated = generated or name.startswith(">logs:")
    if "scratch" in name or (generated and b"scratch" in data):
        return None
    if info.get("account") == OTHER_ACCOUNT or kind == "key":  # keys: see key_state()
        return None
    if kind == "freed_names":  # changes when a control deletes a user
        return None
    info.pop("map_version", None)
    return f"{kind} {name}", item


def controller_state(world):
    """Returns every stream, user, policy, connection, job and account setting."""
    page = world.native("backup", **BACKUP_REQUEST)
    items = page["items"]
    while page.get("next"):
        more = {"version": page["version"], "from": page["next"]}
        response = world.send("native", world.admin, "backup", BACKUP_REQUEST | more)
        if response.outcome != OK:  # the map changed between two pages
            return controller_state(world)
        page = response.body
        items += page["items"]
    state = dict(filter(None, map(parse_item, items)))
    # The hidden streams of mappings are named after generated names, too.
    return {
        name: item
        for name, item in state.items()
        if not name.startswith("stream @mapping:") or f"job {name[8:]}" in state
    }


def key_state(world):
    """Returns every key. In a backup, each key also changes with every other key."""
    keys = world.native("key_list", account=ACCOUNT)["keys"]
    return {f"key {key['id']}": key for key in keys if "scratch" not in key.get("description", "")}


def is_fenced(world):
    """Returns whether a later epoch than the recorded one has begun. It changes nothing."""
    request = world.victim.fence(world.victim.epoch)
    return world.send("native", world.admin, "fence", request).outcome == "PRODUCER_FENCED"


def shard_state(world):
    """Returns the ends of the victim's shards, the items of its applications, and its fence."""
    victim, state = world.victim, {}
    for name in victim.stream, f">{victim.delivery}", f">function:{victim.function}":
        request = victim.shard(name) | {"kind": "LATEST", "shared": True}  # by the leader
        reply = world.must("native", "position", request)
        state[f"records of {name}"] = reply.get("first_offset"), reply.get("end_offset")
    for name in victim.application, victim.table:
        request = victim.shard(f"@{name}") | {"limit": 1000, "fresh": True}
        state[f"items of {name}"] = world.must("native", "items", request)
    state["log streams"] = world.must("logs", "DescribeLogStreams", {"logGroupName": victim.log})
    request = victim.log_shard(">") | {"kind": "LATEST"}
    state["log events"] = world.must("native", "position", request).get("end_offset")
    while is_fenced(world):
        victim.epoch += 1
    state["epoch of the fenced producer"] = victim.epoch
    return state


def group_state(world):
    """Returns the members and offsets of the victim's Kafka group."""
    name = world.victim.kafka_group
    offsets = world.must("kafka", "OffsetFetch", {"groups": [{"group_id": name, "topics": None}]})
    return offsets, world.must("kafka", "DescribeGroups", {"groups": [name]})


def store_state(world):
    """Returns the object store's configuration, which is not part of a backup."""
    store = world.native("store_describe", account=ACCOUNT, stream=world.victim.stream)
    excluded = [stream.get("excluded", False) for stream in store.get("streams", [])]
    return [store.get(key) for key in ("state", "url", "local_hours", "owner")], excluded


def take(world):
    state = controller_state(world) | key_state(world) | shard_state(world)
    for name in world.victim.stream, world.victim.output_stream:
        shards = world.native("stream_describe", account=ACCOUNT, name=name)["stream"]["shards"]
        state[f"shards of {name}"] = [(one.get("shard"), one.get("open")) for one in shards]
    state["object store"] = store_state(world)
    state["Kafka group"] = group_state(world)
    described = {"transactional_ids": [world.victim.transaction, world.victim.open_transaction]}
    state["Kafka transaction"] = world.must("kafka", "DescribeTransactions", described)
    nodes = world.native("cluster_status")["nodes"]
    state["nodes"] = [(one["id"], one.get("state") == "DRAINING") for one in nodes if one["id"] < 9]
    path = world.victim.function_path(world.victim.connection)
    state["calls of the victim's function"] = world.endpoint.calls[path]
    return state


def differences(before, after):
    """Returns a phrase for each part of the state that differs."""
    return [
        f"{'created' if name not in before else 'changed' if name in after else 'deleted'} {name}"
        for name in sorted(before.keys() | after.keys())
        if before.get(name) != after.get(name)
    ]
