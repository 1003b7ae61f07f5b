"""Creates tables for the tests of the DynamoDB API."""

import json
import os
import subprocess
from collections.abc import Callable
from typing import Any

import boto3
from botocore.exceptions import ClientError

from wire import endpoints

db = boto3.resource("dynamodb", endpoint_url=endpoints[0])
client = db.meta.client


def key_schema(*names: str) -> list[dict[str, str]]:
    return [
        {"AttributeName": n, "KeyType": t} for n, t in zip(names, ("HASH", "RANGE"), strict=False)
    ]


def create(name: str, types: dict[str, str] | None = None, **more: Any) -> Any:
    """Creates a table whose key is the first one or two attributes of `types`."""
    types = types or {"p": "S"}
    return db.create_table(
        TableName=name,
        KeySchema=key_schema(*types),
        AttributeDefinitions=[{"AttributeName": n, "AttributeType": t} for n, t in types.items()],
        BillingMode="PAY_PER_REQUEST",
        **more,
    )


def fill(table: Any, items: list[dict[str, Any]], batch: int = 100) -> None:
    for at in range(0, len(items), batch):
        puts = [{"PutRequest": {"Item": item}} for item in items[at : at + batch]]
        db.batch_write_item(RequestItems={table.name: puts})


def error_of(call: Callable[..., Any], *arguments: Any, **request: Any) -> str | None:
    try:
        call(*arguments, **request)
    except ClientError as e:
        return e.response["Error"]["Code"].removesuffix("Exception")
    return None


def cli(*words: str, lines: str = "") -> Any:
    command = [os.environ["COMPAT_SLUICE"], "-o", "json", *words]
    return json.loads(subprocess.check_output(command, input=lines, text=True) or "null")
