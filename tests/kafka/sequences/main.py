"""Applies seeded random operations to Apache Kafka and to Sluice, and compares the responses.

Usage: main.py FIRST_SEED LAST_SEED
"""

import os
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import closing
from typing import Any

from checks import check, finish
from client_kafka import ERRORS
from common import addresses
from normalize import Normalizer
from operations import Generator, Operation
from server import Server

OPERATIONS = int(os.environ.get("OPERATIONS", "150"))
SOFTWARE = ("librdkafka", "a-client-without-codecs")


def list_differences(kafka: Any, sluice: Any, path: str = "") -> Iterator[str]:
    if isinstance(kafka, dict) and isinstance(sluice, dict) and kafka.keys() == sluice.keys():
        for name in kafka:
            yield from list_differences(kafka[name], sluice[name], f"{path}.{name}")
    elif isinstance(kafka, list) and isinstance(sluice, list) and len(kafka) == len(sluice):
        for i, pair in enumerate(zip(kafka, sluice, strict=True)):
            yield from list_differences(*pair, f"{path}[{i}]")
    elif kafka != sluice:
        if path.endswith("error_code"):
            kafka, sluice = ERRORS.get(kafka, kafka), ERRORS.get(sluice, sluice)
        yield f"{path}: Kafka has {kafka!r:.400}, Sluice has {sluice!r:.400}"


def print_prefix(seed: int, operations: list[Operation]) -> None:
    print(f"seed {seed}: the shortest prefix with a difference has {len(operations)} operations:")
    for number, (api, version, request) in enumerate(operations, 1):
        print(f"{number:4} {api} v{version} {request!r:.900}")


def run_seed(seed: int) -> None:
    prefix, start_ms = f"{uuid.uuid4().hex[:6]}-", int(time.time() * 1000)
    operations = Generator(seed, prefix, start_ms).draw(OPERATIONS)
    normalizer, software = Normalizer(prefix, start_ms), SOFTWARE[seed % 2]
    with (
        closing(Server(addresses("APACHE_KAFKA")[1], software)) as kafka,
        closing(Server(addresses("KAFKA_BOOTSTRAP_SERVERS")[1], software)) as sluice,
    ):
        differences: list[str] = []
        for count, operation in enumerate(operations, 1):
            responses = [normalizer.apply(operation, s.apply(operation)) for s in (kafka, sluice)]
            if differences := list(list_differences(*responses, operation.api)):
                print_prefix(seed, operations[:count])
                break
        check(f"seed {seed} has the same results", not differences, "; ".join(differences))
        for server in (kafka, sluice):
            server.delete_topics(prefix)


if __name__ == "__main__":
    for number in range(int(sys.argv[1]), int(sys.argv[2]) + 1):
        run_seed(number)
    finish("sequences")
