"""AWS clients of a user who has one shard and no storage left. quota_limits.sh runs it."""

import os
import time
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from checks import check, equal, finish, until

ENDPOINT = os.environ["KINESIS_ENDPOINTS"].split(",")[0]
ONCE = Config(retries={"max_attempts": 0})
kinesis, firehose, logs = (
    boto3.client(name, endpoint_url=ENDPOINT, config=ONCE)
    for name in ("kinesis", "firehose", "logs")
)
SHARDS = "LimitExceededException", "shard quota of account"
THROTTLED = "ProvisionedThroughputExceededException", "storage quota of user ann"
UNAVAILABLE = "ServiceUnavailableException", "storage quota of user ann"


def expect(wanted: tuple[str, str], operation: Any, **arguments: Any) -> None:
    seen = []

    def is_refused() -> bool:
        try:
            seen.append(str(operation(**arguments)))
        except ClientError as e:
            seen.append(str(e))
        return all(part in seen[-1] for part in wanted)

    check(operation.__name__, until(5, is_refused), seen[-1])


equal("DescribeLimits", kinesis.describe_limits()["ShardLimit"], 7)
logs.create_log_group(logGroupName="g")
logs.create_log_stream(logGroupName="g", logStreamName="s")
expect(SHARDS, logs.create_log_group, logGroupName="more")
expect(SHARDS, kinesis.create_stream, StreamName="more", ShardCount=1)
record = {"PartitionKey": "k", "Data": b"x"}
expect(THROTTLED, kinesis.put_record, StreamName="orders", **record)
expect(THROTTLED, kinesis.put_records, StreamName="orders", Records=[record])
expect(UNAVAILABLE, firehose.put_record, DeliveryStreamName="d", Record={"Data": b"x"})
expect(UNAVAILABLE, firehose.put_record_batch, DeliveryStreamName="d", Records=[{"Data": b"x"}])
events = [{"timestamp": int(time.time() * 1000), "message": "x"}]
expect(UNAVAILABLE, logs.put_log_events, logGroupName="g", logStreamName="s", logEvents=events)
finish("quotas")
