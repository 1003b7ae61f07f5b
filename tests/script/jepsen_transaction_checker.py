"""Small histories for the checker of transactions, each with the anomalies that it must report.

The transactions `a` and `b` of one producer, and `c` of another, have two records each. In a
history, "commit:a" is a producer's line, and "kafka:a1@5" reads record 1 of `a` at offset 5.
"""

import re

from checks import equal, finish
from harness.transaction_check import History

READERS = ['kafka', 'kinesis']
UNKNOWN = 'begin:a commit:a'
COMMITTED = f'{UNKNOWN} committed:a'
WHOLE = 'both:a0@0 both:a1@1'
LOST, TORN, ABORTED = 'lost write', 'torn transaction', 'aborted read'

CASES = [
    (f'{COMMITTED} {WHOLE}', []),
    (f'{UNKNOWN} {WHOLE} committed:a', []),
    (f'{UNKNOWN} {WHOLE}', []),
    (UNKNOWN, []),
    ('begin:a aborted:a begin:b fenced:b commit:b begin:c abandoned:c', []),
    (f'{COMMITTED} begin:c commit:c both:c0@0 both:a0@3 both:a1@4 both:c1@9', []),
    ('begin:a aborted:a kafka:a0@0', [ABORTED]),
    ('begin:a kinesis:a1@1 abandoned:a', [ABORTED]),
    (f'begin:a {WHOLE}', [ABORTED]),
    (f'{UNKNOWN} aborted:a {WHOLE}', [ABORTED]),
    (f'begin:a fenced:a commit:a {WHOLE}', [ABORTED]),
    ('begin:a fenced:a commit:a committed:a', ['invalid commit']),
    ('begin:a both:a0@0 commit:a committed:a both:a1@1', ['undecided read']),
    (COMMITTED, [LOST]),
    (f'{COMMITTED} both:a0@0 kafka:a1@1', [LOST, TORN]),
    (f'{UNKNOWN} both:a1@1', [TORN]),
    (f'{UNKNOWN} kafka:a0@0 kafka:a1@1', [TORN]),
    (f'{COMMITTED} {WHOLE} kinesis:a1@2', ['duplicate']),
    (f'{UNKNOWN} {WHOLE} kafka:a1@1', ['duplicate', 'wrong order']),
    (f'{COMMITTED} {WHOLE} kafka:a2@2', ['unwritten record']),
    ('kafka:a0@0', ['unwritten record']),
    (f'{COMMITTED} both:a1@0 both:a0@1', ['wrong order']),
    (f'{COMMITTED} begin:b commit:b both:a0@0 both:b0@1 both:a1@2 both:b1@3', ['wrong order']),
    (f'{COMMITTED} kafka:a0@0 kafka:a1@1 kinesis:a0@1 kinesis:a1@2', ['two values']),
]


def parse_history(history):
    for at, word in enumerate(history.split()):
        op, txn, record, offset = re.fullmatch(r'(\w+):(\w)(?:(\d)@(\d))?', word).groups()
        line = {'op': op, 'at': at, 'txn': txn}
        if record is None:
            yield line | {'p': int(txn == 'c'), 'records': 2}
            continue
        line |= {'op': 'read', 'record': int(record), 'log': 'debits/0', 'offset': int(offset)}
        yield from (line | {'reader': reader} for reader in READERS if op in (reader, 'both'))


for case, expected in CASES:
    messages = History(parse_history(case)).check(READERS)
    equal(case, sorted({re.match(r'anomaly \d+, (.*?):', m)[1] for m in messages}), expected)
finish('jepsen_transaction_checker')
