"""Lists the native requests about streams, shards, applications and the cluster."""

import functools

import snapshot
import wire
from common import DENIED, NOT_FOUND
from entry import Entry
from tenant import VICTIM_RECORDS

native = functools.partial(Entry, "native")

PUT = "kinesis:PutRecords|PutRecord"
POSITION = "kinesis:GetShardIterator|GetRecords|SubscribeToShard stream"
# Producers and consumers need the stream's shards, so each of their actions includes this one.
DESCRIBE = (
    "kinesis:DescribeStream|DescribeStreamSummary|ListShards|PutRecords|PutRecord|GetRecords"
    "|SubscribeToShard stream"
)
MIGRATE = "sluice:MigrateStream migrating_stream"
USE = "sluice:UseApplication application"
INSPECT = "sluice:DescribeApplication|UseApplication application"
USE_OR_INSPECT = "sluice:UseApplication|DescribeApplication application"
ADMINISTRATOR = "iam:CreateAccessKey *;iam:AttachUserPolicy *"
SCRATCH_NODE = 9


def stream(t, **fields):
    return {"account": t.account, "name": t.stream, **fields}


def member(t, **fields):
    """Returns a request for the stream, for messages whose `name` is not the stream's."""
    return {"account": t.account, "stream": t.stream, **fields}


def tag(t):
    return [{"key": "changed", "value": t.unique()}]


def put(t, name=None):
    shard = t.shard(name)
    return shard | {"payload": wire.batch(shard["stream_id"], [b"{}"])}


def subscribe(t, consumer_of=None):
    consumer = (consumer_of or t).consumer["id"]
    return t.shard() | {"consumer_id": consumer, "credit": 1 << 20, "subscriber": "ab" * 16}


def position(t, kind):
    fields = {"kind": kind, "shared": True, "time_ms": 1}
    if "SEQUENCE" in kind:
        request = {"StreamName": t.stream, "Limit": 1}
        shard = t.call("kinesis", "DescribeStream", **request)["StreamDescription"]["Shards"][0]
        fields["sequence"] = shard["SequenceNumberRange"]["StartingSequenceNumber"]
    return t.shard() | fields


def checkpoint(t):
    lease = t.call("native", "application", **t.group())["application"]
    one = {"id": t.lease(), "checkpoint": {"offset": VICTIM_RECORDS}}
    one["counter"] = lease["leases"][0].get("counter", 0) if lease.get("leases") else 1
    return t.group() | {"worker": "planted", "run": lease["run"], "checkpoints": [one]}


def read_items(t):
    return t.group() | {"limit": 100}


def write_item(t):
    write = {"key": b"changed".hex(), "value": t.unique().encode().hex(), "any": True}
    return t.group() | {"writes": [write]}


def update(case, action, fields, **options):
    def build(t):
        return stream(t, **(fields(t) if callable(fields) else fields))

    return native(f"stream_update {case}", f"{action} stream", build, **options)


def update_first(**fields):
    def prepare(t):
        t.native("stream_update", name=t.stream, **fields)
        t.await_active(t.stream)

    return prepare


def encrypt_first(t):
    """Uses the cluster's key, because the policy of t.key would also require kms:Decrypt."""
    update_first(encryption="START", key="alias/aws/kinesis")(t)


def resource_entries(kind, needs):
    """Returns the entries for tags and policies of streams or of consumers."""

    def of(t, **fields):
        return member(t, **fields) | ({"consumer": t.consumer["name"]} if kind != "stream" else {})

    def set_policy(t):
        return of(t, policy=t.document("kinesis:DescribeStreamConsumer", t.arn(kind)))

    add, remove, list_tags = (f"kinesis:{actions} {kind}" for actions in needs)
    change = f"resource_change {kind}"
    return [
        native(f"{change}-tag", add, lambda t: of(t, tags=tag(t))),
        native(f"{change}-untag", remove, lambda t: of(t, untag=["changed"])),
        native(f"{change}-policy", f"kinesis:PutResourcePolicy {kind}", set_policy, "policy"),
        native(
            f"{change}-drop",
            f"kinesis:DeleteResourcePolicy {kind}",
            lambda t: of(t, drop_policy=True),
            fresh=kind,
        ),
        native(
            f"resource_get {kind}",
            f"{list_tags};kinesis:GetResourcePolicy {kind}",
            of,
            "tag, policy",
        ),
    ]


def node_change(kind, before=(), remove=True):
    """The control changes a node that never joins. The other users aim at a real node."""

    def request(t, step):
        if t is t.world.victim:
            return {"kind": step, "node": 4 if step == "ADD" else 1, "address": "127.0.0.1:9"}
        return {"kind": step, "node": SCRATCH_NODE, "address": "127.0.0.1:9"}

    def run(t, steps):
        for step in steps:
            t.call("native", "node_change", **request(t, step))

    return native(
        f"node_change.{kind}",
        "sluice:ChangeNode *",
        lambda t: request(t, kind),
        prepare=lambda t: run(t, before),
        cleanup=lambda t, _: run(t, ["REMOVE"] if remove else []),
    )


def restore(t):
    """Restores a copy of the tenant's policy under a new name."""
    name = t.policy
    page = t.call("native", "backup", **snapshot.BACKUP_REQUEST)
    items = [wire.decode("BackupItem", bytes.fromhex(item)) for item in page["items"]]
    (own,) = (item["key"] for item in items if item.get("key", {}).get("own"))
    objects = [item["object"] for item in items if "object" in item]
    (policy,) = (one for one in objects if (one["type"], one["name"]) == ("POLICY", name))
    root = wire.box_open(snapshot.BACKUP_KEY, "backup", bytes.fromhex(page["root"]))
    box = wire.box_close(bytes.fromhex(t.native("key_list")["import_key"]), "restore", root)
    return {"item": {"object": policy | {"name": t.new}}, "root": box.hex(), "own": own["state"]}


def reshard(kind, action, **fields):
    return native(
        f"stream_reshard.{kind}",
        f"kinesis:{action} output_stream",
        lambda t: stream(t, name=t.output_stream, kind=kind, **fields),
        fresh="output_stream",
    )


def store_change(name, build=lambda t: {}, needs="", undo="", **options):
    """Returns an entry for a change of the object store. `undo` reverts the control's change."""

    def cleanup(t, _):
        t.native("store_change", change=undo, **build(t))

    return native(
        f"store_change.{name}",
        f"sluice:Backup *;{needs}",
        lambda t: {"account": t.account, "change": name.split()[0], **build(t)},
        cleanup=cleanup if undo else None,
        shared=True,
        **options,
    )


def for_nodes(name, build=lambda t: {}):
    return native(name, "", build, closed="REFUSED")


def forward(t):
    """Forwards a deletion, and names the administrator as its caller."""
    message = wire.encode("StreamDelete", stream(t, request_id="cd" * 16))
    caller = {"kind": 2, "account": t.account, "user": "admin"}
    return {"kind": 12, "message": message.hex(), "caller": caller}


METRIC = {"name": {"name_space": "victim", "metric": "m"}, "to_ms": 60000, "period_s": 60}
POSITIONS = ["TRIM_HORIZON", "LATEST", "AT_SEQUENCE", "AFTER_SEQUENCE", "AT_TIME", "AT_OFFSET"]
POSITIONS += ["AT_TIMESTAMP"]
REPLICA_ORDERS = ["ADD_SPARE", "ASSIGN_STANDBY", "ASSIGN_VOTER", "REMOVE", "TRANSFER", "CAMPAIGN"]
REPLICA_ORDERS += ["DENY_VOTER", "CONTINUE_ALONE", "DELETE"]

SHARDS = [
    native("put", f"{PUT} stream", put),
    native(
        "put direct",
        "firehose:PutRecordBatch|PutRecord delivery",
        lambda t: put(t, f">{t.delivery}"),
    ),
    native(
        "put code",
        "lambda:UpdateFunctionCode|CreateFunction function",
        lambda t: put(t, f">function:{t.function}"),
    ),
    native("fetch", "kinesis:GetRecords stream", lambda t: t.shard() | {"mode": "FRESH"}, "record"),
    native("fetch compacted", "kinesis:GetRecords compacted_stream", lambda t: t.compacted_copy()),
    native("put compacted", "", lambda t: put(t, t.compacted_copy()["stream"]), closed=DENIED),
    native(
        "compaction",
        "kinesis:GetShardIterator|GetRecords compacted_stream",
        lambda t: t.compacted_copy(),
    ),
    native("compaction_trim", "sluice:TrimStream compacted_stream", lambda t: t.compacted_copy()),
    *(
        native(
            f"{operation} claim",
            "",
            lambda t: t.compacted_copy() | {"claims": True, "claim_bytes": 1},
            closed="REFUSED",
        )
        for operation in ("compaction", "compaction_trim")
    ),
    native(
        "fetch code",
        "lambda:GetFunction function",
        lambda t: t.shard(f">function:{t.function}") | {"mode": "FRESH"},
        "code",
    ),
    native(
        "subscribe",
        "kinesis:SubscribeToShard consumer",
        subscribe,
        "record",
        mixed=lambda names, ids: subscribe(ids, names),
    ),
    *(
        native(f"position.{kind}", POSITION, functools.partial(position, kind=kind))
        for kind in POSITIONS
    ),
    native(
        "resolve",
        f"{PUT} stream",
        lambda t: t.shard() | {"producer_id": "ab" * 16, "epoch": 1, "sequence": 1},
    ),
    native("promise", "kinesis:GetRecords stream", lambda t: t.shard() | {"wanted_ms": 1}),
    native("promise writer", "", lambda t: t.shard() | {"writer": True}, closed=DENIED),
    native(
        "fence",
        f"{PUT} output_stream;{USE}",
        lambda t: t.fence(t.epoch + 1),
        mixed=lambda names, ids: names.fence(2) | {"application_id": ids.group()["stream_id"]},
    ),
    native("items read", USE_OR_INSPECT, read_items, "item, checkpoint"),
    native("items inspect", INSPECT, read_items, "item, checkpoint"),
    native("items write", USE, write_item),
    native(
        "application_sync",
        USE,
        lambda t: t.group() | {"worker": t.unique(), "leaving": True},
        "checkpoint",
    ),
    native("application_checkpoint", USE, checkpoint, fresh="application"),
    native("application", INSPECT, lambda t: t.group(), "checkpoint"),
    native(
        "application of-job",
        "firehose:DescribeDeliveryStream delivery",
        lambda t: t.shard(f"@delivery:{t.delivery}"),
    ),
    native(
        "application_reset",
        "sluice:ResetApplication application",
        lambda t: t.group() | {"start": {"kind": "TRIM_HORIZON"}},
        fresh="application",
    ),
    native(
        "application_streams",
        "sluice:ResetApplication application",
        lambda t: t.group() | {"streams": [t.stream, t.output_stream]},
        fresh="application",
    ),
    native(
        "stream_trim",
        "sluice:TrimStream stream",
        lambda t: t.shard() | {"to_end": True},
        fresh="stream",
    ),
    native("direct_trim", "", lambda t: t.shard(f">{t.delivery}") | {"offset": 1}, closed=DENIED),
]

STREAMS = [
    native(
        "stream_create",
        "kinesis:CreateStream new_stream;kinesis:AddTagsToStream|TagResource new_stream",
        lambda t: {"account": t.account, "name": t.new, "shards": 1, "tags": tag(t)},
    ),
    native(
        "stream_create migration",
        "kinesis:CreateStream new_stream;sluice:MigrateStream new_stream",
        lambda t: stream(t, name=t.new, shards=1, by_partition=True, migration="source"),
    ),
    native(
        "put migration",
        f"{PUT} migrating_stream;{MIGRATE}",
        lambda t: put(t, t.migrating_stream) | {"migration": True},
        fresh="migrating_stream",
    ),
    native(
        "stream_reshard.PARTITIONS migration",
        f"kinesis:UpdateShardCount migrating_stream;{MIGRATE}",
        lambda t: stream(t, name=t.migrating_stream, kind="PARTITIONS", target=2, migration=True),
        fresh="migrating_stream",
    ),
    native(
        "stream_describe progress",
        f"{DESCRIBE.replace(' stream', ' migrating_stream')};{MIGRATE}",
        lambda t: stream(t, name=t.migrating_stream, fresh=True, progress={"lag": 1}),
        fresh="migrating_stream",
    ),
    native(
        "stream_update migration",
        MIGRATE,
        lambda t: stream(t, name=t.migrating_stream, finish_migration=True),
        fresh="migrating_stream",
    ),
    native(
        "stream_create application",
        "sluice:UseApplication new_application",
        lambda t: {"account": t.account, "name": f"@{t.new}", "shards": 1},
    ),
    update(
        "longer",
        "kinesis:IncreaseStreamRetentionPeriod",
        {"retention_hours": 48, "retention": "UP"},
    ),
    update(
        "shorter",
        "kinesis:DecreaseStreamRetentionPeriod",
        {"retention_hours": 24, "retention": "DOWN"},
    ),
    update(
        "exact-retention",
        "kinesis:IncreaseStreamRetentionPeriod stream;kinesis:DecreaseStreamRetentionPeriod",
        {"topic": {"retention_ms": 24 * 3600000}},
    ),
    update("retention-size", "sluice:TrimStream", {"topic": {"retention_bytes": 1 << 40}}),
    update("cleanup", "sluice:TrimStream", {"topic": {"cleanup": "COMPACT_DELETE"}}),
    update(
        "topic-settings",
        "sluice:UpdateTopicSettings",
        {"topic": {"configs": [{"key": "segment.ms", "value": "1000"}]}},
        fresh="stream",  # after "cleanup", the setting would also need sluice:TrimStream
    ),
    *(
        update(
            name,
            "sluice:UpdateTopicSettings stream;sluice:TrimStream",
            {"topic": topic},
            fresh="stream",  # a short lag would compact the records that other entries read
        )
        for name, topic in [
            ("compaction-set", {"configs": [{"key": "min.compaction.lag.ms", "value": "1000"}]}),
            ("compaction-unset", {"unset": ["max.compaction.lag.ms"]}),
            ("compaction-replace", {"replace": True}),
        ]
    ),
    update("limits", "sluice:UpdateStreamLimits", {"limits": "OFF"}),
    update("record-size", "kinesis:UpdateMaxRecordSize", {"record_max": 2 << 20}),
    update("mode", "kinesis:UpdateStreamMode", {"mode": "ON_DEMAND"}, fresh="stream"),
    update("kafka-splits", "kinesis:UpdateStreamMode", {"kafka_splits": "KAFKA_SPLITS_ON_REQUEST"}),
    update("max-shards", "kinesis:UpdateStreamMode", {"set_max_shards": True}),
    update("reset-peak", "kinesis:UpdateStreamMode", {"reset_peak": True}),
    update("metrics-on", "kinesis:EnableEnhancedMonitoring", {"metrics_on": 1}),
    update("metrics-off", "kinesis:DisableEnhancedMonitoring", {"metrics_off": 1}),
    update(
        "warm",
        "kinesis:UpdateStreamWarmThroughput",
        {"warm": True, "warm_mibps": 1},
        fresh="stream",
        prepare=update_first(mode="ON_DEMAND"),
    ),
    update(
        "distribution",
        "kinesis:UpdateStreamRecordDistributionStrategy",
        {"distribution": "BY_KEYS"},
    ),
    update("replicas", "sluice:UpdateStreamReplicas", {"replicas": 1}, fresh="stream"),
    update(
        "columns",
        "sluice:UpdateStreamColumns",
        {"columns": {"columns": [{"name": "w", "type": "BIGINT"}]}},
        fresh="stream",
    ),
    update(
        "formats", "sluice:UpdateStreamFormats", {"formats": {"debezium": True}}, fresh="stream"
    ),
    update(
        "registry",
        "sluice:UseConnection registry_connection;sluice:UpdateStreamFormats",
        lambda t: {"formats": {"values": "REGISTRY", "connection": t.registry_connection}},
        fresh="stream",
    ),
    update(
        "encrypt",
        "kinesis:StartStreamEncryption",
        lambda t: {"encryption": "START", "key": t.key},
        fresh="stream",
    ),
    update(
        "decrypt",
        "kinesis:StopStreamEncryption",
        {"encryption": "STOP"},
        fresh="stream",
        prepare=encrypt_first,
    ),
    native("stream_update nothing", DESCRIBE, stream),
    native("stream_delete", "kinesis:DeleteStream stream", stream, fresh="stream"),
    native(
        "stream_delete application",
        "sluice:DeleteApplication application",
        lambda t: stream(t, name=f"@{t.application}", force=True),  # it has a live instance
        fresh="application",
    ),
    native("stream_list", "kinesis:ListStreams *", lambda t: {"account": t.account}),
    native("stream_describe", DESCRIBE, stream),
    native(
        "stream_describe by-id",
        DESCRIBE,
        lambda t: {"account": t.account, "stream_id": t.stream_id(t.stream)},
        mixed=lambda names, ids: stream(names, stream_id=ids.stream_id(ids.stream)),
    ),
    native(
        "stream_describe columns",
        "kinesis:DescribeStream|DescribeStreamSummary|GetRecords stream",
        lambda t: stream(t, columns=True),
        "columns",
    ),
    native("stream_describe application", INSPECT, lambda t: stream(t, name=f"@{t.application}")),
    native("stream_load", DESCRIBE, stream),
    native("topic_config", DESCRIBE, stream),
    native("topic_config create", "kinesis:CreateStream stream", lambda t: stream(t, create=True)),
    reshard("SPLIT", "SplitShard", shard=0),
    reshard("MERGE", "MergeShards", shard=0, adjacent=1),
    reshard("COUNT", "UpdateShardCount", target=1),
    reshard("PARTITIONS", "UpdateShardCount", target=3),
    native(
        "stream_reshard.KAFKA_READ", "", lambda t: stream(t, kind="KAFKA_READ"), closed="INVALID"
    ),
    native(
        "stream_reshard.KAFKA_WRITE", "", lambda t: stream(t, kind="KAFKA_WRITE"), closed="INVALID"
    ),
    native(
        "consumer_register",
        "kinesis:RegisterStreamConsumer stream",
        lambda t: member(t, name=t.new),
    ),
    native(
        "consumer_remove",
        "kinesis:DeregisterStreamConsumer consumer",
        lambda t: member(t, name=t.consumer["name"]),
        fresh="consumer",
        mixed=lambda names, ids: member(names, name=names.consumer["name"], id=ids.consumer["id"]),
    ),
    native("consumer_list", "kinesis:ListStreamConsumers stream", member),
    native(
        "consumer_list one",
        "kinesis:DescribeStreamConsumer|SubscribeToShard|ListStreamConsumers consumer",
        lambda t: member(t, consumer=t.consumer["name"]),
    ),
    *resource_entries(
        "stream",
        [
            "AddTagsToStream|TagResource",
            "RemoveTagsFromStream|UntagResource",
            "ListTagsForStream|ListTagsForResource",
        ],
    ),
    *resource_entries("consumer", ["TagResource", "UntagResource", "ListTagsForResource"]),
    native("usage", "sluice:GetUsage stream", stream),
    native("usage jobs", "sluice:GetUsage *", lambda t: {"account": t.account, "jobs": True}),
    native("usage all", "sluice:GetUsage *", lambda t: {"account": t.account}),
]

CLUSTER = [
    native("hello", "", lambda t: {}, own_account=True),
    native("hello as-node", "", lambda t: {"role": "PEER", "node_id": 4}, closed="REFUSED"),
    native(
        "hello as-relayed-node",
        "",
        lambda t: {"role": "RELAY", "node_id": 4, "relay_to": 2},
        closed="REFUSED",
    ),
    native("hello as-front", "", lambda t: {"front": True}, closed=DENIED),
    native("ping", "", lambda t: {}, own_account=True),
    native("activity", "", lambda t: {}, own_account=True),
    native("account", "kinesis:DescribeAccountSettings *", lambda t: {"account": t.account}),
    native(
        "account change",
        "kinesis:UpdateAccountSettings *",
        lambda t: {"account": t.account, "commitment": 1 if t is t.world.victim else 2},
        shared=True,
    ),
    native("metrics list", "cloudwatch:ListMetrics *", lambda t: {"account": t.account}),
    native(
        "metrics data",
        "cloudwatch:GetMetricData|GetMetricStatistics *",
        lambda t: {"account": t.account, "queries": [METRIC]},
    ),
    native("cluster_status", "sluice:GetClusterStatus *", lambda t: {}),
    native("diagnostics", "sluice:GetClusterStatus *;sluice:GetMetrics *", lambda t: {}),
    native("cluster_check", "sluice:GetClusterStatus *", lambda t: {}),
    native("cluster_recover", "sluice:RecoverCluster *", lambda t: {"confirm": True}),
    native("cluster_recover preview", "sluice:RecoverCluster *", lambda t: {}),
    native("rebalance", "sluice:Rebalance *", lambda t: {}),
    native("rebalance dry-run", "sluice:GetClusterStatus *", lambda t: {"dry_run": True}),
    native("quota_list", "", lambda t: {}, own_account=True),
    native(
        "quota_change",
        "sluice:ChangeQuotas *",
        lambda t: {"scope": "ACCOUNT", "account": t.account, "set": {"shards": 60000}},
        cleanup=lambda t, _: t.native("quota_change", scope="ACCOUNT", unset=["shards"]),
        shared=True,
    ),
    native("config_list", "sluice:GetClusterStatus *", lambda t: {}),
    native(
        "config_change",
        "sluice:ChangeSettings *",
        lambda t: {"name": "stream-metrics", "value": "99"},
        cleanup=lambda t, _: t.native("config_change", name="stream-metrics", unset=True),
        shared=True,
    ),
    native(
        "transfer",
        "sluice:TransferShard *",
        lambda t: {"stream_id": t.stream_id(t.stream)},
        fresh="stream",
    ),
    node_change("ADD"),
    node_change("DRAIN", ["ADD"]),
    node_change("UNDRAIN", ["ADD", "DRAIN"]),
    node_change("REMOVE", ["ADD"], remove=False),
    native(
        "backup",
        f"sluice:Backup *;{ADMINISTRATOR}",
        lambda t: snapshot.BACKUP_REQUEST,
        "tag, policy, user policy, columns, settings, description, address",  # no secrets
    ),
    native("restore", f"sluice:Restore *;{ADMINISTRATOR}", restore),
    native("store_describe", "sluice:GetClusterStatus|Backup *", lambda t: {"account": t.account}),
    store_change(
        "SET",
        lambda t: {
            "url": t.world.store_url,
            "set_local_hours": True,
            "local_hours": 24 + next(t.world.serial) % 8000,
        },
    ),
    store_change(
        "SET connection",
        lambda t: {"url": "s3://bucket", "connection": t.connection},
        "sluice:UseConnection connection",
        control=NOT_FOUND,  # the tenant's connection is not of kind S3
    ),
    store_change(
        "SET passphrase",
        lambda t: {
            "url": "s3://bucket",
            "connection": t.connection,
            "backup_key": "09" * 32,
            "backup_parameters": "00" * 19,
        },
        f"sluice:UseConnection connection;{ADMINISTRATOR}",
        control=NOT_FOUND,
    ),
    store_change("PAUSE", undo="RESUME"),
    store_change("RESUME"),
    store_change("EXCLUDE", lambda t: {"stream": t.stream}, undo="INCLUDE"),
    store_change("INCLUDE", lambda t: {"stream": t.stream}),
    store_change("TAKE_OVER"),
    store_change("POINT", control="REFUSED"),  # the store has no passphrase
    store_change("VERIFY", control=NOT_FOUND),  # the store has no backup
    store_change("CANCEL_VERIFY", control=NOT_FOUND),
    store_change("KEEP_SERVING", control="REFUSED"),  # no other cluster has replaced this one
    store_change("HAND_OVER", control="REFUSED"),  # the store has no passphrase
    store_change("CANCEL_HAND_OVER"),
    native(
        "store_restore",
        f"sluice:Restore *;sluice:Backup *;{ADMINISTRATOR}",
        lambda t: {"account": t.account, "url": t.world.store_url},
        control="IN_USE",  # the cluster is not new
    ),
    native(
        "store_restore stream",
        "sluice:Restore *",
        lambda t: {"account": t.account, "url": t.world.store_url, "stream": t.new},
        control=NOT_FOUND,  # the store has no backup
    ),
    native(
        "store_restore copy",
        "sluice:Restore *;kinesis:CreateStream new_stream",
        lambda t: {
            "account": t.account,
            "url": t.world.store_url,
            "stream": t.stream,
            "as_name": t.new,
        },
        control=NOT_FOUND,  # the store has no backup
    ),
    native(
        "store_restore replace",
        "sluice:Restore *;kinesis:DeleteStream stream",
        lambda t: {
            "account": t.account,
            "url": t.world.store_url,
            "stream": t.stream,
            "at_ms": 1,
            "replace": True,
        },
        control=NOT_FOUND,  # the store has no backup
    ),
    for_nodes("store_probe"),
    for_nodes("store_capture"),
    for_nodes("replica_inspect"),
    for_nodes("forward", forward),
    for_nodes("report", lambda t: {"node": 1, "stopping": True}),
    for_nodes("form", lambda t: {"node": 4, "blank": True}),
    for_nodes("shard_producers", lambda t: {"shard": 1}),
    for_nodes("node_activity", lambda t: {}),
    for_nodes("job_progress", lambda t: {"groups": [2]}),
    for_nodes("usage_report"),
    for_nodes("chronicle_report"),
    *(
        for_nodes(f"replica.{kind}", lambda t, kind=kind: {"group": 1, "kind": kind})
        for kind in REPLICA_ORDERS
    ),
]

ENTRIES = SHARDS + STREAMS + CLUSTER
