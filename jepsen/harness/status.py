"""Compares the verdict of `sluice cluster check` with what the harness knows to be true."""

import json
import subprocess
import threading
import time

from .cluster import ZONES, Cluster, HarnessError, NotBack, wait_until
from .kafka import Line
from .progress import NS, read_lasting_faults

SAMPLE_PAUSE_S, CALL_TIMEOUT_S = 1, 10


class StatusMonitor:
    """Samples the verdict until the cluster is closed."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._healthy: list[tuple[int, int]] = []  # the start and end of calls that returned it
        threading.Thread(target=self._sample, daemon=True).start()

    def _query(self) -> Line:
        words = [self._cluster.program('sluice'), '--endpoint', self._cluster.endpoints]
        words += ['-o', 'json', 'cluster', 'check']
        try:
            done = subprocess.run(words, capture_output=True, timeout=CALL_TIMEOUT_S, check=False)
            return dict(json.loads(done.stdout))
        except (subprocess.TimeoutExpired, json.JSONDecodeError):
            return {'status': 'unknown'}

    def _sample(self) -> None:
        previous = None
        while not self._cluster.closed:
            start, status = time.monotonic_ns(), self._query()['status']
            if status == 'healthy':
                self._healthy.append((start, time.monotonic_ns()))
            if status != previous:
                self._cluster.log(f'the cluster is {status}')
            previous = status
            time.sleep(SAMPLE_PAUSE_S)

    def _spans_all_zones(self, shard: Line) -> bool:
        nodes = [self._cluster.node(number) for number in shard['replicas']]
        return {node and node.zone for node in nodes} == set(ZONES)

    def wait_until_converged(self, timeout_s: float) -> None:
        """Waits until the verdict is healthy, and every shard has a replica in every zone."""

        def has_converged() -> bool:
            shards = self._cluster.shards()
            spread = bool(shards) and all(map(self._spans_all_zones, shards))
            return spread and self._query()['status'] == 'healthy'

        try:
            wait_until('the cluster converges', has_converged, timeout_s, 0.5)
        except HarnessError as error:
            raise NotBack(f'{error}: {self._query()}') from None

    def check(self, delay_s: float) -> list[str]:
        """Returns a message for each lasting fault that the verdict omitted after `delay_s`."""
        problems = []
        for fault in read_lasting_faults(self._cluster.folder):
            late = [s for s, e in self._healthy if s > fault['s'] + delay_s * NS and e < fault['e']]
            # The fault's end is recorded after it has healed, so the last second is left out.
            if late and late[0] < fault['e'] - NS:
                seconds = (late[0] - fault['s']) / NS
                problems.append(f'the cluster was healthy {seconds:.0f} s into {fault["kind"]}')
        return problems
