"""The checker of W11. Every line of its history has `op`, and `at` in CLOCK_MONOTONIC ns.

  begin      txn p records   client p is about to write the records 0 to records - 1
  commit     txn             it is about to request the commit
  committed  txn             the commit was acknowledged
  aborted    txn             an abort was acknowledged
  fenced     txn             a successor has started before the commit was requested
  abandoned  txn             the producer has exited
  read       txn record reader log offset   `log` is a partition or a shard

A commit without an acknowledgement has an unknown outcome: all readers must have all of its
records, or none. Transactions may interleave, and may appear in their partitions at different
moments, as in Kafka.
"""

import collections
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

STREAMS, PARTITIONS = ('debits', 'credits'), 3

Line = dict[str, Any]


@dataclass
class Transaction:
    client: int
    records: int
    times: dict[str, int] = field(default_factory=dict)  # by op
    reads: list[Line] = field(default_factory=list)

    @property
    def outcome(self) -> str:
        for op in ('fenced', 'aborted', 'committed'):
            if op in self.times:
                return op
        return 'unknown' if 'commit' in self.times else 'abandoned'


def check_transaction(name: str, t: Transaction, readers: list[str]) -> Iterator[str]:
    if t.outcome not in ('committed', 'unknown'):
        if 'committed' in t.times:
            yield f'anomaly 4, invalid commit: {name} was {t.outcome}, but its commit succeeded'
        yield from (f'anomaly 4, aborted read: {name} was {t.outcome}: {r}' for r in t.reads)
        return
    early = (read for read in t.reads if read['at'] < t.times['commit'])
    yield from (f'anomaly 4, undecided read: {read} precedes the commit' for read in early)
    for reader in readers:
        counts = collections.Counter(r['record'] for r in t.reads if r['reader'] == reader)
        if repeated := [record for record, count in counts.items() if count > 1]:
            yield f'anomaly 5, duplicate: {reader} read the records {repeated} of {name} again'
        missing = [record for record in range(t.records) if record not in counts]
        if missing and t.outcome == 'committed':
            yield f'anomaly 2, lost write: {reader} lacks the records {missing} of {name}'
        if missing and t.reads:
            yield f'anomaly 29, torn transaction: {reader} lacks the records {missing} of {name}'


class History:
    """The lines of each client must be in order."""

    def __init__(self, lines: Iterable[Line]) -> None:
        self.transactions: dict[str, Transaction] = {}
        self.reads: list[Line] = []
        for line in lines:
            if line['op'] == 'begin':
                self.transactions[line['txn']] = Transaction(line['p'], line['records'])
            if line['op'] == 'read':
                self.reads.append(line)
            elif 'txn' in line:
                self.transactions[line['txn']].times[line['op']] = line['at']
        for read in filter(self._was_written, self.reads):
            self.transactions[read['txn']].reads.append(read)

    def _was_written(self, read: Line) -> bool:
        t = self.transactions.get(read['txn'])
        return t is not None and read['record'] in range(t.records)

    def _check_order(self) -> Iterator[str]:
        offsets: dict[tuple[str, str], int] = {}
        writes: dict[tuple[str, str, int], tuple[int, int]] = {}
        for read in filter(self._was_written, self.reads):
            t = self.transactions[read['txn']]
            session, write = (read['reader'], read['log']), (t.times['begin'], read['record'])
            source = (*session, t.client)
            if read['offset'] <= offsets.get(session, -1) or write < writes.get(source, write):
                yield f'anomaly 7, wrong order: {read} follows a later record'
            offsets[session], writes[source] = read['offset'], write

    def _check_offsets(self) -> Iterator[str]:
        records: dict[tuple[str, int], tuple[str, int]] = {}
        for read in self.reads:
            record = read['txn'], read['record']
            first = records.setdefault((read['log'], read['offset']), record)
            if first != record:
                yield f'anomaly 3, two values: {read} has the offset of {first}'

    def check(self, readers: list[str]) -> Iterator[str]:
        """Yields the anomalies. `readers` are those that have reached the end of both streams."""
        for read in self.reads:
            if not self._was_written(read):
                yield f'anomaly 4, unwritten record: {read}'
        for name, t in self.transactions.items():
            yield from check_transaction(name, t, readers)
        yield from self._check_order()
        yield from self._check_offsets()

    def summarize(self) -> str:
        counts = collections.Counter(t.outcome for t in self.transactions.values())
        outcomes = ', '.join(f'{count} {outcome}' for outcome, count in counts.most_common())
        return f'transactions: {outcomes}; {len(self.reads)} records read'
