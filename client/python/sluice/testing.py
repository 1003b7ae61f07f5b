"""A local cluster for tests.

    with DevCluster(streams={"orders": 2}) as cluster:
        kinesis = boto3.client("kinesis", **cluster.boto3_options)

With pytest, use the fixture ``sluice_dev``.
"""

from __future__ import annotations

import json
import os
import selectors
import shlex
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import TracebackType
from typing import IO, TYPE_CHECKING, Any

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["DevCluster", "DevClusterError"]

_STOP_TIMEOUT_S = 30
# These would make a client of the test present the credentials for another cluster.
_FOREIGN_VARIABLES = ("SLUICE_CA", "SLUICE_CERT", "SLUICE_KEY", "AWS_SESSION_TOKEN")


class DevClusterError(RuntimeError):
    """The ``sluice`` program is missing or has failed. The message includes its output."""


class DevCluster:
    """An empty cluster on free ports: ``sluice dev`` with a temporary directory.

    The constructor returns when all ports, the worker and the streams are ready. The cluster stops,
    and its data is deleted, when it is closed or when this process ends in any way.

    ``streams`` is a list of names, or maps names to shard counts. ``settings`` are node settings.
    ``region`` defaults to that of the environment. ``arguments`` are further arguments of ``sluice
    dev``. ``program`` defaults to the variable SLUICE_PROGRAM, or to ``sluice`` in PATH.
    ``timeout`` limits the start, in seconds.
    """

    endpoints: str
    """The address of the native API, for ``Client``, ``Producer`` and ``Consumer``."""
    kinesis_url: str
    """The URL of the Kinesis API and the other AWS APIs."""
    bootstrap_servers: str
    """The address for Kafka clients."""
    console_url: str
    region: str
    directory: Path
    """Has the subdirectories ``logs`` and ``files``; deliveries to files write to the latter."""

    def __init__(
        self,
        *,
        streams: Mapping[str, int] | Iterable[str] = (),
        settings: Mapping[str, str | int | bool] | None = None,
        region: str | None = None,
        arguments: Sequence[str] = (),
        program: str | os.PathLike[str] | None = None,
        timeout: float = 60,
    ) -> None:
        self._settings = dict(settings or {})
        self._command = [
            _find_program(program),
            *("-o", "json", "dev", "--temporary", "--exit-with-parent", "--port", "0"),
            *_format_options(streams, self._settings, region),
            *arguments,
        ]
        self._owner = os.getpid()
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 (closed by _stop)
        try:
            self._process = _spawn(self._command, self._stderr)
        except BaseException:
            self._stderr.close()
            raise
        try:
            self._load_report(self._read_report(timeout))
        except BaseException:
            self._stop()
            raise

    def _read_report(self, timeout: float) -> dict[str, Any]:
        assert self._process.stdout is not None
        try:
            line = _read_line(self._process.stdout, timeout)
        except TimeoutError:
            raise self._error(f"was not ready after {timeout:g} s", self._stop()) from None
        try:
            return dict(json.loads(line))
        except (ValueError, TypeError):
            output = self._stop()
            problem = f"exited with status {self._process.returncode} before it was ready"
            raise self._error(f"printed {line!r}" if line else problem, output) from None

    def _load_report(self, report: dict[str, Any]) -> None:
        self.endpoints = report["native"]
        self.kinesis_url = report["kinesis"]
        self.bootstrap_servers = report.get("kafka", "")
        self.console_url = report["console"]
        self.region = report["region"]
        self.directory = Path(report["directory"])
        self._access_key = self._secret_key = "test"
        if "credentials" in report:
            self._access_key, self._secret_key = Path(report["credentials"]).read_text().split()[:2]

    @property
    def boto3_options(self) -> dict[str, Any]:
        """Keyword arguments for ``boto3.client()``."""
        return {
            "endpoint_url": self.kinesis_url,
            "region_name": self.region,
            "aws_access_key_id": self._access_key,
            "aws_secret_access_key": self._secret_key,
        } | ({"verify": str(self._settings["tls-ca"])} if "tls-ca" in self._settings else {})

    @property
    def environment(self) -> dict[str, str]:
        """The variables that direct Sluice's and AWS's clients to this cluster."""
        variables = {
            "SLUICE_ENDPOINTS": self.endpoints,
            "AWS_ENDPOINT_URL": self.kinesis_url,
            "AWS_ENDPOINT_URL_KINESIS": self.kinesis_url,
            "AWS_REGION": self.region,
            "AWS_DEFAULT_REGION": self.region,
            "AWS_ACCESS_KEY_ID": self._access_key,
            "AWS_SECRET_ACCESS_KEY": self._secret_key,
        }
        if "tls-ca" in self._settings:
            variables["SLUICE_CA"] = variables["AWS_CA_BUNDLE"] = str(self._settings["tls-ca"])
        return variables

    @contextmanager
    def patch_environment(self) -> Iterator[None]:
        """Puts ``environment`` into ``os.environ`` for the duration of a ``with`` block."""
        variables = self.environment
        previous = {name: os.environ.pop(name, None) for name in {*variables, *_FOREIGN_VARIABLES}}
        os.environ.update(variables)
        try:
            yield
        finally:
            for name, value in previous.items():
                if value is None:
                    os.environ.pop(name, None)
                else:
                    os.environ[name] = value

    def read_logs(self) -> str:
        """Returns the logs of the node and the worker, or "" once the cluster has stopped."""
        return "".join(
            f"{log.name}:\n{log.read_text(errors='replace')}"
            for log in sorted(self.directory.glob("logs/*.log"))
        )

    def close(self) -> None:
        """Stops the cluster and deletes its data. Has no effect in a forked child.

        Raises DevClusterError if the cluster has failed since its start.
        """
        if os.getpid() != self._owner or self._stderr.closed:
            return
        output = self._stop()
        if self._process.returncode != 0:
            raise self._error(f"exited with status {self._process.returncode}", output)

    def _stop(self) -> str:
        """Ends the program and returns its standard error, or "" if it was stopped before."""
        if self._stderr.closed:
            return ""
        with self._stderr, self._process:
            self._process.terminate()
            try:
                self._process.wait(_STOP_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                self._process.kill()
            self._stderr.seek(0)
            return self._stderr.read().decode(errors="replace")

    def _error(self, problem: str, output: str) -> DevClusterError:
        return DevClusterError(
            f"sluice dev {problem}\n{output}The command was: {shlex.join(self._command)}"
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()


def _find_program(program: str | os.PathLike[str] | None) -> str:
    name = os.fspath(program or os.environ.get("SLUICE_PROGRAM") or "sluice")
    path = shutil.which(name)
    if path is None:
        raise DevClusterError(
            f"cannot find the program {name!r}, which is not part of the Python package. Install "
            "Sluice, and add its programs to PATH or set SLUICE_PROGRAM to the path of 'sluice'."
        )
    return path


def _format_options(
    streams: Mapping[str, int] | Iterable[str],
    settings: Mapping[str, str | int | bool],
    region: str | None,
) -> list[str]:
    if isinstance(streams, Mapping):
        streams = [f"{name}:{shards}" for name, shards in streams.items()]
    elif isinstance(streams, str):
        streams = [streams]
    return [
        *(f"--stream={stream}" for stream in streams),
        *(f"--set={name}={value}" for name, value in settings.items()),
        *([] if region is None else [f"--region={region}"]),
    ]


def _spawn(command: list[str], stderr: IO[bytes]) -> subprocess.Popen[bytes]:
    # Options in the environment are meant for another instance, such as a service of the CI job.
    variables = {k: v for k, v in os.environ.items() if not k.startswith("SLUICE_DEV_")}
    try:
        return subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=stderr,
            env=variables,
            start_new_session=True,  # after Ctrl-C, the test's clients can still close
        )
    except OSError as error:
        raise DevClusterError(f"cannot run {command[0]}: {error}") from error


def _read_line(pipe: IO[bytes], timeout: float) -> bytes:
    """Returns a line, or less at the end of the output. Raises TimeoutError."""
    line = b""
    deadline = time.monotonic() + timeout
    with selectors.DefaultSelector() as selector:
        selector.register(pipe, selectors.EVENT_READ)
        while b"\n" not in line:
            if not selector.select(deadline - time.monotonic()):
                raise TimeoutError
            chunk = os.read(pipe.fileno(), 65536)
            if not chunk:
                break
            line += chunk
    return line
