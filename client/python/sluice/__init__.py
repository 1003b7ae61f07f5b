"""Python client for Sluice streams.

    with sluice.Producer() as producer:
        producer.put("orders", "alice", b"one espresso")

    with sluice.Consumer("billing", "orders") as consumer:
        for record in consumer:
            print(record.data)

    sluice.transform("shouter", "orders", "loud-orders", lambda record: record.data.upper())

Endpoints and credentials come from the environment, as for the ``sluice`` command:
SLUICE_ENDPOINTS, SLUICE_CA, SLUICE_CERT, SLUICE_KEY, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY.
With SLUICE_ZONE, records are read from a replica in that zone.
"""

from ._errors import Error
from ._extras import KafkaKey
from ._native import Record
from ._native import version as __version__
from .client import Client, ShardInfo, StreamInfo
from .consumer import Consumer, Processor, Shard
from .producer import FailedPut, Producer, PutFuture, PutResult
from .transform import KafkaOutput, Output, Transform, transform

__all__ = [
    "Client",
    "Consumer",
    "Error",
    "FailedPut",
    "KafkaKey",
    "KafkaOutput",
    "Output",
    "Processor",
    "Producer",
    "PutFuture",
    "PutResult",
    "Record",
    "Shard",
    "ShardInfo",
    "StreamInfo",
    "Transform",
    "__version__",
    "transform",
]
