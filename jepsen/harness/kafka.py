"""W10: Kafka's producers and consumers use the same stream as the other clients.

Their puts join the history, so sluice-check finds lost and duplicated records. This module checks
what concerns partitions: each producer's order, and that consumers read what the replicas have.
"""

import collections
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .cluster import KAFKA, Cluster

REPOSITORY = Path(__file__).resolve().parents[2]
INSTALL = [REPOSITORY / 'tests/kafka/install', 'python']
PYTHON = REPOSITORY / 'build-kafka/python/bin/python'
PRODUCERS, CONSUMERS = (9000, 9001, 9002), (9100,)  # client numbers in the history
PRODUCER_SHARE = 0.2  # each producer's rate, relative to that of sluice-workload
STOP_S = 90
RETENTION = '365d'  # no shard may expire, even if the clocks jump
PROBLEMS_SHOWN = 10

Line = dict[str, Any]  # of a history, or of a client's output


def read_lines(path: Path) -> Iterator[Line]:
    with path.open(encoding='utf-8') as f:
        yield from (json.loads(line) for line in f if line.endswith('\n'))


class Partitions:
    """Kafka's view of the replicas. Bases come from the shards' lengths, not from the cluster."""

    def __init__(self, history: Path) -> None:
        lines = [line for line in read_lines(history) if line['op'] in ('shard', 'final')]
        finals = {line['shard']: line for line in lines if line['op'] == 'final'}
        shards = {line['shard']: line['partition'] for line in lines if line['op'] == 'shard'}
        self.chains = collections.defaultdict(list)  # partition: [(shard, base)]
        self.values = {}  # (partition, offset): value
        ends: collections.Counter[int] = collections.Counter()
        for shard, partition in sorted(shards.items()):
            final = finals.get(shard, {'trim': 0, 'recs': []})
            self.chains[partition].append((shard, ends[partition]))
            ends[partition] += final['trim']
            for record in final['recs']:
                self.values[partition, ends[partition]] = (
                    record[1] if isinstance(record, list) else record
                )
                ends[partition] += 1

    def locate(self, partition: int, offset: int) -> Line:
        """Returns the shard and its own offset, as fields of a put."""
        shard, base = max(link for link in self.chains[partition] if link[1] <= offset)
        return {'shard': shard, 'offset': offset - base}


def check_order(lines: list[Line]) -> Iterator[str]:
    last: dict[int, int] = {}
    for line in lines:
        if line['offset'] <= last.get(line['partition'], -1):
            yield f'{line} follows offset {last[line["partition"]]}'
        last[line['partition']] = line['offset']


def check_producer(puts: list[Line]) -> Iterator[str]:
    """It retries without a deadline, so every record must be acknowledged with its offset."""
    if not puts:
        yield 'it has sent nothing'
    yield from (f'{put} failed' for put in puts if not is_acknowledged(put))
    yield from check_order(sorted(filter(is_acknowledged, puts), key=lambda put: put['val']))


def is_acknowledged(put: Line) -> bool:
    return not put['error'] and put['offset'] is not None


def check_consumer(reads: list[Line], partitions: Partitions) -> Iterator[str]:
    yield from check_order(reads)
    seen = {(read['partition'], read['offset']): read['val'] for read in reads}
    for place, value in partitions.values.items():
        if seen.get(place) != value:
            yield f'partition and offset {place} have {value}, but it read {seen.get(place)}'


class KafkaClients:
    """Runs each client of kafka_clients.py in a process of its own."""

    def __init__(self, cluster: Cluster, rate: int) -> None:
        self.cluster = cluster
        self._rate = rate * PRODUCER_SHARE
        cluster.sluice('stream', 'update', cluster.stream, '--retention', RETENTION)
        self._problems: list[str] = []
        self._puts: list[Line] = []
        self._processes = {number: self._start(number) for number in PRODUCERS + CONSUMERS}

    def _file(self, number: int, suffix: str) -> Path:
        return Path(self.cluster.folder, f'kafka-{number}.{suffix}')

    def _start(self, number: int) -> subprocess.Popen[bytes]:
        bootstrap = ','.join(f'{node.address}:{KAFKA}' for node in self.cluster.nodes)
        role = 'produce' if number in PRODUCERS else 'consume'
        program = REPOSITORY / 'jepsen/kafka_clients.py'
        words = [str(PYTHON), str(program), bootstrap, self.cluster.stream, role, str(number)]
        words.append(str(self._rate))
        with (
            self._file(number, 'jsonl').open('w') as out,
            self._file(number, 'log').open('w') as log,
        ):
            return subprocess.Popen(words, stdout=out, stderr=log)

    def _stop(self, numbers: tuple[int, ...]) -> None:
        for number in numbers:
            self._processes[number].terminate()
        for number in numbers:
            try:
                failed = self._processes[number].wait(STOP_S) != 0
            except subprocess.TimeoutExpired:
                failed = True
            if failed:
                log = self._file(number, 'log').read_text()[-500:]
                self._problems.append(f'Kafka client {number} did not finish: {log}')

    def stop_producers(self) -> None:
        """Call it before the other readers drain, because they must receive these records, too."""
        self._stop(PRODUCERS)
        self.cluster.wait_progress(STOP_S)

    def finish(self) -> str:
        self._stop(CONSUMERS)
        return '\n'.join(self._problems)

    def check(self, history: str) -> str:
        """Returns what is wrong, or an empty string. The history must have the replicas."""
        partitions = Partitions(Path(history))
        for number in self._processes:
            lines = list(read_lines(self._file(number, 'jsonl')))
            if number in PRODUCERS:
                problems = check_producer(lines)
                self._puts += (self._translate(number, line, partitions) for line in lines)
            else:
                problems = check_consumer(lines, partitions)
            self._problems += (f'Kafka client {number}: {problem}' for problem in problems)
        return '\n'.join(self._problems[:PROBLEMS_SHOWN])

    def _translate(self, number: int, line: Line, partitions: Partitions) -> Line:
        put = {
            'op': 'put',
            'p': number,
            'stream': self.cluster.stream,
            'via': 'kafka',
            'idem': True,
        }
        put |= {field: line[field] for field in ('s', 'e', 'val')}
        if not is_acknowledged(line):
            return {**put, 'r': 'info'}
        return {**put, 'r': 'ok', **partitions.locate(line['partition'], line['offset'])}

    def close(self) -> None:
        for process in self._processes.values():
            process.kill()
            process.wait()

    def histories(self) -> list[bytes]:
        return [json.dumps(put, separators=(',', ':')).encode() + b'\n' for put in self._puts]
