"""Compares the verdict of `sluice cluster check` with what the harness knows to be true."""

import json
import subprocess
import threading
import time
from itertools import pairwise

from .cluster import ZONES, Cluster, HarnessError, NotBack, wait_until
from .kafka import Line
from .progress import NS, read_lasting_faults

SAMPLE_PAUSE_S, CALL_TIMEOUT_S = 1, 10

# A name may resolve only once its node is ready, so a stale one is reported 15 s after that.
# The fault also includes the node's restart, which takes longer on a busy machine.
EXTRA_DELAY_S = {'new-address': 20}
STALE_NAME_S = 15

Sample = tuple[int, int, str]  # the start, end and verdict of a call


def find_restart_end(samples: list[Sample], fault: Line) -> float:
    """Returns the time of the first healthy verdict that follows another one during the fault."""
    during = [sample for sample in samples if sample[0] > fault['s']]
    ends = (after[0] for before, after in pairwise(during) if before[2] != after[2] == 'healthy')
    return next((end for end in ends if end < fault['e']), float(fault['s']))


def check_verdicts(samples: list[Sample], fault: Line, delay_s: float) -> list[str]:
    # The fault's end is recorded after it has healed, so the last second is left out.
    delay_s += EXTRA_DELAY_S.get(fault['kind'], 0)
    first, last = fault['s'] + delay_s * NS, fault['e'] - NS
    late = [(start, verdict) for start, end, verdict in samples if start > first and end < last]
    if fault['kind'] == 'new-address':
        first = find_restart_end(samples, fault) + STALE_NAME_S * NS
    if healthy := [start for start, verdict in late if start > first and verdict == 'healthy']:
        seconds = (healthy[0] - fault['s']) / NS
        return [f'the cluster was healthy {seconds:.0f} s into {fault["kind"]}']
    if all(verdict == 'unknown' for _, verdict in late):
        return [f'the cluster gave no verdict during {fault["kind"]}']
    return []


def query_status(cluster: Cluster) -> Line:
    words = [cluster.program('sluice'), '--endpoint', cluster.endpoints]
    words += ['-o', 'json', 'cluster', 'check']
    try:
        done = subprocess.run(words, capture_output=True, timeout=CALL_TIMEOUT_S, check=False)
        return dict(json.loads(done.stdout))
    except (subprocess.TimeoutExpired, json.JSONDecodeError):
        return {'status': 'unknown'}


class StatusMonitor:
    """Samples the verdict until the cluster is closed."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._samples: list[Sample] = []
        self._problems: list[str] = []
        threading.Thread(target=self._sample, daemon=True).start()

    def _sample(self) -> None:
        previous = None
        while not self._cluster.closed:
            start, reply = time.monotonic_ns(), query_status(self._cluster)
            self._samples.append((start, time.monotonic_ns(), reply['status']))
            kinds = sorted({finding['kind'] for finding in reply.get('findings', ())})
            text = f'the cluster is {reply["status"]} {kinds}'
            if text != previous:
                self._cluster.log(text)
            previous = text
            time.sleep(SAMPLE_PAUSE_S)

    def _spans_all_zones(self, shard: Line) -> bool:
        nodes = [self._cluster.node(number) for number in shard['replicas']]
        return {node and node.zone for node in nodes} == set(ZONES)

    def _await_sample(self) -> str:
        """Returns the first verdict that is requested after this call."""
        now = time.monotonic_ns()
        while not self._samples or self._samples[-1][0] < now:
            time.sleep(SAMPLE_PAUSE_S / 10)
        return self._samples[-1][2]

    def wait_until_converged(self, timeout_s: float) -> None:
        """Waits until the verdict is healthy. Every shard must then have a replica in each zone."""

        def has_converged() -> bool:
            shards = self._await_sample() == 'healthy' and self._cluster.shards()
            if not shards or self._await_sample() != 'healthy':
                return False
            self._problems += (
                f'the cluster was healthy with shard {shard["shard"]} on {shard["replicas"]}'
                for shard in shards
                if not self._spans_all_zones(shard)
            )
            return True

        try:
            wait_until('the cluster converges', has_converged, timeout_s)
        except HarnessError as error:
            raise NotBack(f'{error}: {query_status(self._cluster)}') from None

    def check(self, delay_s: float) -> list[str]:
        """Returns a message for each wrong verdict. A lasting fault must show after `delay_s`."""
        faults = read_lasting_faults(self._cluster.folder)
        wrong = [text for f in faults for text in check_verdicts(self._samples, f, delay_s)]
        return self._problems + wrong
