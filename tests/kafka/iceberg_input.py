"""Writes transactions to the topic "orders" while a file exists, and aborts every third one.

Usage: iceberg_input.py FILE
Prints the id of each committed record.
"""

import os
import sys
import time

from confluent_kafka import Producer

producer = Producer(
    {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "transactional.id": "input"}
)
producer.init_transactions()
number = 0
while os.path.exists(sys.argv[1]):
    ids = range(number * 10, (number + 1) * 10)
    producer.begin_transaction()
    for record_id in ids:
        producer.produce("orders", f'{{"id": {record_id}}}', partition=record_id % 3)
    producer.flush()
    time.sleep(0.2)
    if number % 3 == 0:
        producer.abort_transaction()
    else:
        producer.commit_transaction()
        print(*ids, sep="\n", flush=True)
    number += 1
