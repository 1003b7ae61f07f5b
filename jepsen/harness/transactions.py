"""W11: runs transaction_clients.py on two streams that are being split, and checks them."""

import itertools
import random
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from .cluster import KAFKA, Cluster, HarnessError, wait_until
from .kafka import PROBLEMS_SHOWN, PYTHON, REPOSITORY, RETENTION, STOP_S, read_lines
from .transaction_check import PARTITIONS, STREAMS, History, Line

PRODUCERS = [f'produce-{number}' for number in range(5)]
READERS = ['kafka-0', 'kinesis-0']
LATE_READERS = ['kafka-1', 'kinesis-1']  # they start after the last fault
MARKER = 'mark-0'
RESHARD_S = (4, 12)
SPLITS_MAX = 20


class Transactions:
    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster = cluster
        self._rng, self._stopping = random.Random(f'transactions {seed}'), threading.Event()
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._problems: list[str] = []
        for stream in STREAMS:
            options = '--shards', PARTITIONS, '--limits', 'off', '--retention', RETENTION
            cluster.sluice('stream', 'create', stream, *options)
        self._start(PRODUCERS + READERS)
        wait_until('every producer has run its first transactions', self._is_ready, STOP_S, 0.5)
        self._resharder = threading.Thread(target=self._reshard, daemon=True)
        self._resharder.start()

    def _file(self, client: str, suffix: str) -> Path:
        return Path(self.cluster.folder, f'transactions-{client}.{suffix}')

    def _read_history(self) -> Iterator[Line]:
        for client in self._processes:
            yield from read_lines(self._file(client, 'jsonl'))

    def _is_ready(self) -> bool:
        return sum(line['op'] == 'ready' for line in self._read_history()) == len(PRODUCERS)

    def _start(self, clients: list[str]) -> None:
        bootstrap = ','.join(f'{node.address}:{KAFKA}' for node in self.cluster.nodes)
        program = [str(PYTHON), '-B', str(REPOSITORY / 'jepsen/transaction_clients.py')]
        for client in clients:
            words = [*program, *client.split('-'), bootstrap, self.cluster.kinesis_urls]
            with (
                self._file(client, 'jsonl').open('w') as out,
                self._file(client, 'log').open('w') as log,
            ):
                self._processes[client] = subprocess.Popen(words, stdout=out, stderr=log)

    def _reshard(self) -> None:
        """Splits shards that are written to."""
        for stream in self._rng.choices(STREAMS, k=SPLITS_MAX):
            if self._stopping.wait(self._rng.uniform(*RESHARD_S)):
                return
            shards = self.cluster.ask('shard', 'list', stream) or []
            written = [s['shard'] for s in shards if s['open'] and s['partition'] < PARTITIONS]
            try:
                if written:
                    self.cluster.sluice('shard', 'split', stream, self._rng.choice(written))
            except (HarnessError, subprocess.TimeoutExpired) as error:
                self.cluster.log(f'{stream}: {error}')

    def _await_exits(self, clients: list[str]) -> list[str]:
        """Returns the clients that have succeeded, and reports the others."""
        deadline = time.monotonic() + STOP_S
        for client in clients:
            while self._processes[client].poll() is None and time.monotonic() < deadline:
                time.sleep(0.1)
            if self._processes[client].returncode != 0:
                log = self._file(client, 'log').read_text()[-500:]
                self._problems.append(f'anomaly 21: the client {client} did not finish: {log}')
        return [client for client in clients if self._processes[client].returncode == 0]

    def finish(self) -> str:
        """Returns what is wrong, or ''. A transaction that hangs keeps readers from the markers."""
        self._stopping.set()
        self._resharder.join()
        for client in PRODUCERS:
            self._processes[client].terminate()
        self._await_exits(PRODUCERS)
        self._start([MARKER, *LATE_READERS])
        self._await_exits([MARKER])
        readers = self._await_exits(READERS + LATE_READERS)
        self.close()
        history = History(self._read_history())
        print(history.summarize(), flush=True)
        self._problems += itertools.islice(history.check(readers), PROBLEMS_SHOWN)
        return '\n'.join(self._problems)

    def close(self) -> None:
        self._stopping.set()
        for process in self._processes.values():
            process.kill()
            process.wait()

    def histories(self) -> list[bytes]:
        """Returns no lines, because sluice-check checks a different stream."""
        return []
