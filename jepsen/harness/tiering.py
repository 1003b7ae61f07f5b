"""W9: the cluster tiers and backs up its records to a store that hangs, fails and lies."""

import os
import random
import subprocess
import sys
import threading
import time
from pathlib import Path

from . import LIB
from .cluster import CLIENT, Cluster, HarnessError

MOCK = Path(__file__).resolve().parents[2] / 'tests/stores/mock_s3.py'
PORT = 9000  # the run has its own network namespace
FAULTS = ('stalls', 'fails', 'disconnects', 'cuts', 'shifts', 'forgets', 'hides', 'garbles')
FAULT_S, HEALTHY_S = (0.3, 3), (0.5, 3)
CATCH_UP_S = 90


class Tiering:
    """Runs the store, and gives it each of FAULTS in turn until finish()."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster = cluster
        self._log = Path(cluster.folder, 'store.log')
        self._stopped = threading.Event()
        self._set_fault('')
        self._server = subprocess.Popen(
            [sys.executable, '-B', MOCK, str(PORT), self._log, CLIENT],
            stderr=subprocess.DEVNULL,
            env=os.environ | {'PYTHONPATH': LIB},
        )
        self._connect()
        self._thread = threading.Thread(
            target=self._inject, args=(random.Random(f'tiering {seed}'),), daemon=True
        )
        self._thread.start()

    def _connect(self) -> None:
        secret = Path(self.cluster.folder, 'secret')
        secret.write_text('secret-jepsen')
        address = f'http://{CLIENT}:{PORT}'
        for words in (
            f'stream update {self.cluster.stream} --retention 365d',
            f'connection create s3 --kind s3 --address {address} --user jepsen --secret-file @',
            'store set s3://unreliable/run --connection s3 --local-hours 0 --passphrase-file @',
        ):
            self.cluster.sluice(*(str(secret) if w == '@' else w for w in words.split()))

    def _set_fault(self, name: str) -> None:
        draft = self._log.with_suffix('.next')
        draft.write_text(name)
        draft.replace(f'{self._log}.fault')

    def _inject(self, rng: random.Random) -> None:
        order: list[str] = []
        while not self._stopped.wait(rng.uniform(*HEALTHY_S)):
            order = order or rng.sample(FAULTS, len(FAULTS))
            self._set_fault(order.pop())
            self._stopped.wait(rng.uniform(*FAULT_S))
            self._set_fault('')

    def finish(self) -> str:
        """Waits until the backup has caught up. Returns what is wrong, or an empty string."""
        self._stopped.set()
        self._thread.join()
        if self._server.poll() is not None:
            raise HarnessError(f'the store has ended with status {self._server.returncode}')
        healed_ms, until, store = time.time() * 1000, time.monotonic() + CATCH_UP_S, None
        while time.monotonic() < until:
            store = self.cluster.ask('store', 'describe')
            if (
                store
                and store['backup']['recovery_ms'] > healed_ms
                and store['stored_bytes'] > store['local_bytes']
            ):
                return ''
            time.sleep(0.5)
        return f'the backup has not caught up, or most records are still local: {store}'

    def close(self) -> None:
        self._stopped.set()
        self._server.kill()
        self._server.wait()

    def histories(self) -> list[bytes]:
        return []
