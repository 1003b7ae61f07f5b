"""Lists the operations of Kinesis Data Streams."""

import functools

from entry import Entry
from table_native import encrypt_first, update_first
from tenant import SHARD, b64

kinesis = functools.partial(Entry, "kinesis")
RECORD = {"PartitionKey": "k", "Data": b64("{}")}
METRICS = {"ShardLevelMetrics": ["IncomingBytes"]}


def members(fields, t):
    return fields(t) if callable(fields) else fields


def on_stream(name, fields=None, stream="stream", named=True, **options):
    """Returns an entry that addresses the stream by ARN. `named`: StreamName is a member, too."""

    def build(t):
        return {"StreamARN": t.arn(stream), **members(fields or {}, t)}

    def mixed(names, ids):
        return build(ids) | {"StreamName": getattr(names, stream)}

    return kinesis(
        name, f"kinesis:{name} {stream}", build, mixed=mixed if named else None, **options
    )


def on_resources(name, fields=None, fresh=False, **options):
    """Returns entries for a stream and for a consumer."""
    return [
        kinesis(
            f"{name} {kind}",
            f"kinesis:{name} {kind}",
            lambda t, kind=kind: {
                "ResourceARN": t.arn(kind),
                **(fields(t, kind) if fields else {}),
            },
            fresh=kind if fresh else "",
            **options,
        )
        for kind in ("stream", "consumer")
    ]


def on_account(name, fields=None, **options):
    build = functools.partial(members, fields or {})
    return kinesis(name, f"kinesis:{name} *", build, own_account=True, **options)


def on_consumer(name, **options):
    def mixed(names, ids):
        own = {"StreamARN": names.arn("stream"), "ConsumerName": names.consumer["name"]}
        return own | consumer(ids)

    return kinesis(name, f"kinesis:{name} consumer", consumer, mixed=mixed, **options)


def consumer(t):
    return {"ConsumerARN": t.arn("consumer")}


def iterator(t):
    fields = {"StreamName": t.stream, "ShardId": SHARD, "ShardIteratorType": "TRIM_HORIZON"}
    return t.call("kinesis", "GetShardIterator", **fields)


def shards_token(t):
    page = t.call("kinesis", "ListShards", StreamName=t.output_stream, MaxResults=1)
    return {"NextToken": page["NextToken"]}


def consumers_token(t):
    page = t.call("kinesis", "ListStreamConsumers", StreamARN=t.arn("listed_stream"), MaxResults=1)
    return {"NextToken": page["NextToken"]}


def encryption(t):
    return {"EncryptionType": "KMS", "KeyId": t.key}


def on_channel(name: str, action: str = "", fields: dict | None = None, **options: str) -> Entry:
    """Returns an entry that also needs Firehose's `action` on the channel's delivery."""
    member = "ChannelARN" if name.endswith("Channel") else "ResourceARN"
    needs = f"kinesis:{name} channel" + (f"; firehose:{action} channel.channel" if action else "")
    return kinesis(
        f"{name} channel", needs, lambda t: {member: t.arn("channel"), **(fields or {})}, **options
    )


def commitment(t):
    status = "ENABLED" if t is t.world.victim else "DISABLED"
    return {"MinimumThroughputBillingCommitment": {"Status": status}}


def policy(t, kind):
    return {"Policy": t.document("kinesis:DescribeStreamConsumer", t.arn(kind))}


def reshard(name, **fields):
    return on_stream(name, fields, "output_stream", fresh="output_stream")


ENTRIES = [
    kinesis(
        "CreateStream",
        "kinesis:CreateStream new_stream;kinesis:AddTagsToStream new_stream",
        lambda t: {"StreamName": t.new, "ShardCount": 1, "Tags": {"a": "b"}},
        own_account=True,
    ),
    on_stream("DeleteStream", fresh="stream"),
    on_stream("DescribeStream"),
    on_stream("DescribeStreamSummary"),
    on_stream("ListShards"),
    kinesis(
        "ListShards token",
        "kinesis:ListShards output_stream",
        shards_token,
        mixed=lambda names, ids: shards_token(ids) | {"StreamARN": names.arn("output_stream")},
    ),
    on_stream("PutRecord", RECORD),
    on_stream("PutRecords", {"Records": [RECORD]}),
    kinesis(
        "PutRecord by-name",
        "kinesis:PutRecord stream",
        lambda t: {"StreamName": t.stream, **RECORD},
        own_account=True,
    ),
    on_stream("GetShardIterator", {"ShardId": SHARD, "ShardIteratorType": "LATEST"}),
    kinesis(
        "GetRecords",
        "kinesis:GetRecords stream",
        iterator,
        "record",
        mixed=lambda names, ids: iterator(ids) | {"StreamARN": names.arn("stream")},
    ),
    kinesis(
        "SubscribeToShard",
        "kinesis:SubscribeToShard consumer",
        lambda t: consumer(t) | {"ShardId": SHARD, "StartingPosition": {"Type": "TRIM_HORIZON"}},
        "record",
    ),
    on_stream("AddTagsToStream", lambda t: {"Tags": {"changed": t.unique()}}),
    on_stream("RemoveTagsFromStream", {"TagKeys": ["changed"]}),
    on_stream("ListTagsForStream", shows="tag"),
    *on_resources("TagResource", lambda t, _: {"Tags": {"changed": t.unique()}}),
    *on_resources("UntagResource", lambda t, _: {"TagKeys": ["changed"]}),
    *on_resources("ListTagsForResource", shows="tag"),
    *on_resources("PutResourcePolicy", policy),
    *on_resources("GetResourcePolicy", shows="policy"),
    *on_resources("DeleteResourcePolicy", fresh=True),
    on_stream("IncreaseStreamRetentionPeriod", {"RetentionPeriodHours": 48}),
    on_stream("DecreaseStreamRetentionPeriod", {"RetentionPeriodHours": 24}),
    on_stream("EnableEnhancedMonitoring", METRICS),
    on_stream("DisableEnhancedMonitoring", METRICS),
    on_stream("StartStreamEncryption", encryption, fresh="stream"),
    on_stream(
        "StopStreamEncryption",
        {"EncryptionType": "KMS", "KeyId": "alias/aws/kinesis"},
        fresh="stream",
        prepare=encrypt_first,
    ),
    on_stream("UpdateMaxRecordSize", {"MaxRecordSizeInKiB": 2048}, named=False),
    on_stream(
        "UpdateStreamMode",
        {"StreamModeDetails": {"StreamMode": "ON_DEMAND"}},
        named=False,
        fresh="stream",
    ),
    on_stream(
        "UpdateStreamRecordDistributionStrategy",
        {"RecordDistributionStrategy": "USER_PARTITION_KEY"},
        named=False,
    ),
    on_stream(
        "UpdateStreamWarmThroughput",
        {"WarmThroughputMiBps": 1},
        fresh="stream",
        prepare=update_first(mode="ON_DEMAND"),
    ),
    reshard("SplitShard", ShardToSplit=SHARD, NewStartingHashKey="99"),
    reshard("MergeShards", ShardToMerge=SHARD, AdjacentShardToMerge="shardId-000000000001"),
    reshard("UpdateShardCount", TargetShardCount=1, ScalingType="UNIFORM_SCALING"),
    on_stream("RegisterStreamConsumer", lambda t: {"ConsumerName": t.new}, named=False),
    on_stream("ListStreamConsumers", named=False),
    kinesis(
        "ListStreamConsumers token",
        "kinesis:ListStreamConsumers listed_stream",
        lambda t: consumers_token(t) | {"StreamARN": t.arn("listed_stream")},
        mixed=lambda names, ids: consumers_token(ids) | {"StreamARN": names.arn("listed_stream")},
    ),
    on_consumer("DescribeStreamConsumer"),
    on_consumer("DeregisterStreamConsumer", fresh="consumer"),
    on_account("ListStreams"),
    on_account("DescribeLimits"),
    on_account("DescribeAccountSettings"),
    on_account("UpdateAccountSettings", commitment, shared=True),
    on_account("ListQueues"),
    on_account("ListChannels"),
    kinesis(
        "CreateChannel",
        "kinesis:CreateChannel *; firehose:CreateDeliveryStream channel.new",
        lambda t: t.channel_input(t.new),
        shows="settings",
        own_account=True,
    ),
    on_channel("DescribeChannel", shows="settings"),
    on_channel("UpdateChannel", "UpdateDestination", shows="settings", fresh="channel"),
    on_channel("DeleteChannel", "DeleteDeliveryStream", fresh="channel"),
    on_channel("ListTagsForResource", shows="tag"),
    on_channel("TagResource", "TagDeliveryStream", {"Tags": {"a": "b"}}),
    on_channel("UntagResource", "UntagDeliveryStream", {"TagKeys": ["planted"]}, fresh="channel"),
]
