"""Workers of workload W3: processes that use the consumer library."""

import glob
import os
import signal
import time
from collections import Counter
from collections.abc import Iterator

from .workers import Workers

EVEN_S = 10


class Consumers(Workers):
    """Consumer instances, each of which writes its own history file."""

    count = 4
    applications = (3000,)  # as in jepsen/workload_consume.c

    def command(self, number: int) -> list[str]:
        words = [
            '--worker',
            str(number),
            '--endpoints',
            self.cluster.endpoints,
            '--stream',
            self.cluster.stream,
        ]
        return [
            self.cluster.program('sluice-workload'),
            'consume',
            *words,
            '--history',
            os.path.join(self.cluster.folder, f'worker-{number}.jsonl'),
        ]

    def done(self) -> bool:
        lag = self.cluster.ask('app', 'lag', self.cluster.stream)
        return bool(lag) and all(shard['behind']['records'] == 0 for shard in lag)

    def _shards_of_workers(self) -> list[int]:
        """Returns the sorted shard counts of the workers, or [] while a shard is unassigned."""
        leases = [
            lease
            for lease in self.cluster.ask('app', 'leases', self.cluster.stream) or []
            if not lease['done']
        ]
        counts = Counter(lease['worker'] for lease in leases)
        return (
            sorted(counts.values())
            if leases and '' not in counts and len(counts) == self.count
            else []
        )

    def after(self) -> None:
        """Checks rebalancing: replaces all workers at once, half of them by SIGKILL.

        Also transfers the application's leader. The new leader has no load statistics, so every
        worker must get an equal number of shards.
        """
        for number, worker in enumerate(list(self._running)):
            self._leave(worker, signal.SIGKILL if number % 2 else signal.SIGTERM)
        self.cluster.sluice('shard', 'transfer', f'@{self.cluster.stream}', 0)
        self._join(self.count)
        since = time.monotonic_ns()
        counts: list[int] = []
        while (
            not (counts and counts[-1] - counts[0] <= 1)
            and time.monotonic_ns() < since + 2 * EVEN_S * 10**9
        ):
            time.sleep(0.1)
            counts = self._shards_of_workers()
        self.cluster.event(
            op='shares', since=since, least=min(counts, default=0), most=max(counts, default=0)
        )

    def histories(self) -> Iterator[bytes]:
        """Yields all workers' history lines, except a partial last line of a killed worker."""
        for path in sorted(glob.glob(os.path.join(self.cluster.folder, 'worker-*.jsonl'))):
            with open(path, 'rb') as f:
                yield from (line for line in f if line.endswith(b'\n'))
            os.remove(path)
