"""Worker processes that share a stream's shards, and the faults injected into them.

Workloads W3, W7 and W8 use this. Each is a subclass that defines how a worker starts and when the
work is complete.
"""

import os
import random
import signal
import subprocess
import threading
import time
from collections.abc import Iterator

from .cluster import Cluster, HarnessError, wait_until

END_S = 30


class Workers:
    """A pool of worker processes, started by the constructor. A restart creates a new worker."""

    count = 2  # usual number of running workers
    pause_s = (0.5, 8)  # duration of a suspension; the maximum exceeds the lease time
    every_s = (0.3, 2)  # interval between faults
    drain_s = 60  # timeout for completing the work after the last put
    applications: tuple[int, ...] = ()  # application ids in the history

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster, self._rng = cluster, random.Random(f'workers {seed}')
        self._started = 0
        self._running: list[subprocess.Popen[bytes]] = []
        log = os.path.join(cluster.folder, 'workers.log')
        self._log = open(log, 'ab')  # noqa: SIM115 (the workers write to it for the whole run)
        self._stop_faults = threading.Event()
        self._error = ''
        self.prepare()
        self._join(self.count)
        self._thread = threading.Thread(target=self._run_fault_thread, daemon=True)
        self._thread.start()

    # ---- methods for subclasses to override

    def prepare(self) -> None:
        """Sets up the workload before the first worker starts."""

    def command(self, number: int) -> list[str]:
        """Returns the command line that starts a worker. Numbers are never reused."""
        raise NotImplementedError

    def environment(self) -> dict[str, str]:
        return dict(os.environ)

    def done(self) -> bool:
        """Returns True if every record that was put has been processed and checkpointed."""
        raise NotImplementedError

    def after(self) -> None:
        """Runs after the work is complete, before the last workers stop."""

    def histories(self) -> Iterator[bytes]:
        """Yields lines for the history. Called after the run."""
        raise NotImplementedError

    # ---- common methods

    def _join(self, count: int = 1) -> None:
        for _ in range(count):
            self._started += 1
            program = self.command(self._started)
            self._running.append(
                subprocess.Popen(
                    program,
                    env=self.environment(),
                    stdin=subprocess.DEVNULL,
                    stdout=self._log,
                    stderr=self._log,
                )
            )

    def _leave(self, worker: subprocess.Popen[bytes], how: signal.Signals) -> None:
        worker.send_signal(how)
        # -how: the worker had not installed its signal handler yet.
        if worker.wait(END_S) not in (0, -how):
            raise HarnessError(f'a worker ended with {worker.returncode}: {self._log_tail()}')
        self._running.remove(worker)

    def _log_tail(self) -> str:
        with open(self._log.name, encoding='utf-8', errors='replace') as f:
            return f.read()[-500:].strip()

    def _run_fault_thread(self) -> None:
        try:
            self._inject_faults()
        except (HarnessError, subprocess.TimeoutExpired) as error:
            self._error = str(error)

    def _inject_faults(self) -> None:
        """Repeatedly kills, stops or suspends a worker, or starts an extra one."""
        while not self._stop_faults.wait(self._rng.uniform(*self.every_s)):
            worker = self._rng.choice(self._running)
            what = self._rng.choice(('killed', 'ended', 'suspended', 'joined by another'))
            self.cluster.log(f'worker {worker.pid} is {what}')
            if what == 'suspended':
                worker.send_signal(signal.SIGSTOP)
                self._stop_faults.wait(self._rng.uniform(*self.pause_s))
                worker.send_signal(signal.SIGCONT)
            elif what == 'joined by another':
                self._join()
            else:
                self._leave(worker, signal.SIGKILL if what == 'killed' else signal.SIGTERM)
            self._join(max(0, self.count - len(self._running)))
            for late in self._running[self.count + 1 :]:
                self._leave(late, signal.SIGTERM)

    def finish(self) -> str:
        """Waits for the work to complete. Returns an error message, or '' on success.

        Call it after the last fault and the last put.
        """
        self._stop_faults.set()
        self._thread.join()
        if self._error:
            return self._error
        put = time.monotonic_ns()
        try:
            wait_until('the workers have done everything', self.done, self.drain_s, 0.2)
            for application in self.applications:
                self.cluster.event(op='drained', app=application, at=put)
            self.after()
            for worker in list(self._running):
                self._leave(worker, signal.SIGTERM)
        except (HarnessError, subprocess.TimeoutExpired) as error:
            return f'{error}\n{self._log_tail()}'
        return ''

    def close(self) -> None:
        """Kills all workers, whatever their state."""
        self._stop_faults.set()
        for worker in self._running:
            worker.kill()
