"""Continuous queries of workload W8: a windowed count and a filter.

Their output is compared with the result computed from the final contents of the input stream.
"""

import datetime
import json
import os
import random
import subprocess
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

from .cluster import HarnessError
from .faults_clock import tell
from .jobs import Jobs

LIBRARY = os.path.abspath(
    os.path.join(__file__, '../../../build-duckdb/libduckdb.so')
)  # jepsen/run has fetched it
KEYS, RATE = 20, 200  # RATE: records per second
WINDOW_S, DELAY_S, AGE_S = 2, 4, 3  # AGE_S: maximum age of a record's event time
RESHARD_S = (4, 9)
# Expired records could not be compared, and some faults advance the clocks by days.
RETENTION_HOURS = 8760
AHEAD_S = 3660  # the furthest that a fault advances all clocks before setting them back
COLUMNS = 'n BIGINT, k VARCHAR, made TIMESTAMPTZ'
STATEMENTS = {
    'counts': 'INSERT INTO counts SELECT epoch_ms(window_start) AS since, k, count(*) AS records, '
    f'sum(n) AS total FROM tumble(numbers, INTERVAL {WINDOW_S} SECOND, time := made, '
    f'delay := INTERVAL {DELAY_S} SECOND) GROUP BY ALL',
    'thirds': 'INSERT INTO thirds SELECT n, k FROM numbers WHERE n % 3 = 0',
}


class Queries(Jobs):
    """Queries over numbers with event times, put into a stream that is being resharded."""

    def create(self) -> None:
        for stream, shards in (('numbers', 3), ('counts', 2), ('thirds', 2)):
            self.cluster.sluice(
                'stream',
                'create',
                stream,
                '--shards',
                shards,
                '--limits',
                'off',
                '--retention-hours',
                RETENTION_HOURS,
            )
        os.environ['SLUICE_DUCKDB'] = LIBRARY  # the CLI needs it to validate the statements
        self.cluster.sluice('stream', 'columns', 'numbers', COLUMNS)
        for name, text in STATEMENTS.items():
            self.cluster.sluice('query', 'create', name, text)
        self._numbers, self._end = random.Random(f'numbers {self.cluster.seed}'), threading.Event()
        log = os.path.join(self.cluster.folder, 'numbers.log')
        self._put_log = open(log, 'wb')  # noqa: SIM115 (the producer writes to it until it ends)
        words = [
            '--endpoint',
            self.cluster.endpoints,
            'put',
            'numbers',
            '--key-regex',
            '"k": "([^"]*)"',
            '--timeout',
            '0',
        ]
        self._producer = subprocess.Popen(
            [self.cluster.program('sluice'), *words],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=self._put_log,
        )
        assert self._producer.stdin
        self._input = self._producer.stdin
        self._expected: dict[str, Counter[tuple[object, ...]]] = {}
        self._putting = [
            threading.Thread(target=f, daemon=True) for f in (self._put, self._reshard)
        ]
        for thread in self._putting:
            thread.start()

    def environment(self) -> dict[str, str]:
        return {**super().environment(), 'SLUICE_DUCKDB': LIBRARY}

    def _write_record(self, n: int, key: str, at_s: float) -> None:
        self._input.write(
            b'{"n": %d, "k": "%s", "made": "%s"}\n'
            % (
                n,
                key.encode(),
                time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(at_s)).encode()
                + b'.%06dZ' % (at_s % 1 * 1e6),
            )
        )

    def _put(self) -> None:
        n = 0
        while not self._end.wait(0.05):
            for _ in range(RATE // 20):
                n += 1
                self._write_record(
                    n,
                    f'k{self._numbers.randrange(KEYS)}',
                    time.time() - self._numbers.uniform(0, AGE_S),
                )
            self._input.flush()

    def _reshard(self) -> None:
        """Changes the shard count at random. A refused change is only logged."""
        shards = 3
        while not self._end.wait(self._numbers.uniform(*RESHARD_S)):
            shards = 5 - shards if self._numbers.random() < 0.7 else 4
            try:
                self.cluster.sluice('stream', 'update', 'numbers', '--shards', shards, timeout=10)
            except (HarnessError, subprocess.TimeoutExpired) as error:
                self.cluster.log(f'numbers: {error}')

    def _end_puts(self) -> str:
        """Stops the producer. Returns an error message, or '' if all puts were acknowledged.

        The last records have an event time that closes every earlier window, but not their own.
        They have enough keys to reach every shard.
        """
        self._end.set()
        for thread in self._putting:
            thread.join()
        closing_s = time.time() + DELAY_S + 2 * WINDOW_S
        for i in range(300):
            self._write_record(0, f'last {i}', closing_s)
        self._input.close()
        return (
            ''
            if self._producer.wait(60) == 0
            else f'the numbers are not all acknowledged, see {self._put_log.name}'
        )

    def _advance_clocks(self) -> None:
        """Advances the clocks of all nodes past any earlier clock fault.

        A shard's time is monotonic. After all clocks were ahead, it stalls until they catch up, and
        windows do not close until then.
        """
        injectors = [node.inject for node in self.cluster.nodes if node.inject]
        if len(injectors) == len(self.cluster.nodes):
            for injector in injectors:
                injector.clock.advance(AHEAD_S)
            tell(self.cluster)

    def _rows(self, stream: str) -> list[dict[str, Any]]:
        return [
            json.loads(line) for line in self.cluster.sluice('get', stream, timeout=60).splitlines()
        ]

    def _expect(self) -> None:
        counts: dict[tuple[int, str], list[int]] = defaultdict(lambda: [0, 0])
        thirds: Counter[tuple[object, ...]] = Counter()
        for row in self._rows('numbers'):
            n, at = row['n'], str(row['made'])
            if n != 0:
                since = (
                    int(datetime.datetime.fromisoformat(at.replace('Z', '+00:00')).timestamp())
                    // WINDOW_S
                    * WINDOW_S
                    * 1000
                )
                counts[since, row['k']][0] += 1
                counts[since, row['k']][1] += n
            if n % 3 == 0:
                thirds[n, row['k']] += 1
        self._expected = {
            'counts': Counter((*of, *sums) for of, sums in counts.items()),
            'thirds': thirds,
        }

    def _written(self, name: str) -> Counter[tuple[object, ...]]:
        return Counter(tuple(row.values()) for row in self._rows(name))

    def done(self) -> bool:
        try:
            return all(
                self._written(name).total() >= rows.total() for name, rows in self._expected.items()
            )
        except (HarnessError, subprocess.TimeoutExpired):
            return False

    def finish(self) -> str:
        failure = self._end_puts()
        self._advance_clocks()
        if not failure:
            self._expect()
            failure = super().finish()
        for name, expected in self._expected.items():
            written = self._written(name)
            self.cluster.log(f'query {name}: {written.total()} rows, {expected.total()} expected')
            if written != expected:
                for words in (('describe',), ('logs',)):
                    self.cluster.log(self.cluster.sluice('query', *words, name))
            for what, rows in (
                ('is missing', expected - written),
                ('is too much', written - expected),
            ):
                if rows:
                    failure += (
                        f'\nquery {name}: {rows.total()} of {expected.total()} rows: '
                        f'{sorted(rows, key=str)[:5]} {what}'
                    )
        return failure

    def close(self) -> None:
        self._end.set()
        self._producer.kill()
        super().close()

    def histories(self) -> Iterator[bytes]:
        return iter(())
