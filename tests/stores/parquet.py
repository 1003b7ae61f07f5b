"""Prints the rows of a directory's Parquet files as JSON lines by id, using Apache Arrow."""

import datetime
import decimal
import json
import pathlib
import sys

import pyarrow.parquet


def plain(value: object) -> object:
    if isinstance(value, datetime.datetime):
        return value.isoformat()
    return str(value) if isinstance(value, decimal.Decimal) else value


rows = [
    row
    for file in pathlib.Path(sys.argv[1]).iterdir()
    for row in pyarrow.parquet.read_table(file).to_pylist()
]
for row in sorted(rows, key=lambda row: row["id"]):
    print(
        json.dumps(
            {name: plain(value) for name, value in row.items()}, sort_keys=True, ensure_ascii=False
        )
    )
