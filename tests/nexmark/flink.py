"""Runs the Nexmark queries on a local Flink cluster, through its SQL gateway."""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import subprocess
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import suite
from checks import wait_for
from events import COLUMNS

# The table options are those of Nexmark's own setup for Flink. The state is on the heap, which is
# faster than its RocksDB.
CONFIGURATION = """
parallelism.default: {parallelism}
taskmanager.numberOfTaskSlots: {parallelism}
taskmanager.memory.process.size: 6g
taskmanager.memory.managed.size: 512m
jobmanager.memory.process.size: 1600m
state.backend.type: hashmap
execution.checkpointing.interval: 30 s
execution.checkpointing.dir: file://{work}/checkpoints
restart-strategy.type: none
pipeline.object-reuse: true
table.exec.mini-batch.enabled: true
table.exec.mini-batch.allow-latency: 2 s
table.exec.mini-batch.size: 50000
table.optimizer.distinct-agg.split.enabled: true
table.local-time-zone: UTC
metrics.fetcher.update-interval: 100 ms
io.tmp.dirs: {work}/tmp
jobmanager.rpc.address: localhost
jobmanager.rpc.port: {ports[0]}
jobmanager.bind-host: localhost
taskmanager.host: localhost
taskmanager.bind-host: localhost
rest.address: localhost
rest.bind-address: localhost
rest.port: {ports[1]}
sql-gateway.endpoint.rest.address: localhost
sql-gateway.endpoint.rest.bind-address: localhost
sql-gateway.endpoint.rest.port: {ports[2]}
"""


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


def request(port: int, path: str, body: object = None, method: str | None = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    call = urllib.request.Request(f"http://localhost:{port}{path}", data, method=method)
    try:
        with urllib.request.urlopen(call) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        causes = re.findall(r"Caused by: (.*?)\\n", text := error.read().decode())
        raise RuntimeError(f"Flink: {path}: {causes[-2:] or text[:1000]}") from None


def translate(query: suite.Query) -> str:
    sql = suite.load_queries("flink.sql").get(query.name, query).sql
    sql = sql.replace("strftime(ts, '%Y-%m-%d')", "date_format(ts, 'yyyy-MM-dd')")
    return sql.replace("strftime(ts, '%H:%M')", "date_format(ts, 'HH:mm')")


def kinesis_options(stream: str) -> str:
    return (
        f"'connector' = 'kinesis', 'stream' = '{stream}', 'format' = 'json',"
        f" 'aws.endpoint' = '{os.environ['AWS_ENDPOINT_URL_KINESIS']}', 'aws.region' = 'us-east-1'"
    )


class Flink:
    """A JobManager, a TaskManager and a gateway. `home` is Flink's installation."""

    def __init__(self, home: Path, work: Path, parallelism: int) -> None:
        self._home, self._work, self._parallelism = home, work, parallelism
        self._ports = [free_port() for _ in range(3)]
        self._processes: list[subprocess.Popen[bytes]] = []
        self._session = self._job = ""

    @property
    def pids(self) -> list[int]:
        """The JobManager and TaskManager. The gateway only plans queries, and is not measured."""
        return [process.pid for process in self._processes[:2]]

    def start(self) -> None:
        conf = self._work / "conf"
        shutil.copytree(self._home / "conf", conf)
        (self._work / "tmp").mkdir()
        java = re.search(r"^ +all: (.*)", (conf / "config.yaml").read_text(), re.MULTILINE)
        assert java, "Flink's config.yaml has no env.java.opts.all"
        (conf / "config.yaml").write_text(
            CONFIGURATION.format(parallelism=self._parallelism, work=self._work, ports=self._ports)
            + f"env.java.opts.all: {java[1]}\n"
        )
        environment = os.environ | {f"FLINK_{x}_DIR": str(self._work) for x in ("LOG", "PID")}
        environment |= {"FLINK_CONF_DIR": str(conf), "AWS_REGION": "us-east-1"}
        for name in ("jobmanager", "taskmanager", "sql-gateway"):
            words = [str(self._home / "bin" / f"{name}.sh"), "start-foreground"]
            with open(self._work / f"{name}.out", "wb") as log:
                self._processes.append(
                    subprocess.Popen(words, env=environment, stdout=log, stderr=log)
                )
        wait_for("Flink has started", 60, self._is_ready)

    def _is_ready(self) -> bool:
        if any(process.poll() is not None for process in self._processes):
            raise RuntimeError("Flink exited while it was starting")
        try:
            request(self._ports[2], "/v1/info")
            return request(self._ports[1], "/overview")["slots-available"] == self._parallelism
        except (OSError, RuntimeError):
            return False

    def stop(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()

    def _execute(self, sql: str) -> dict[str, Any]:
        session, port = f"/v1/sessions/{self._session}", self._ports[2]
        handle = request(port, f"{session}/statements", {"statement": sql})["operationHandle"]
        fetch = lambda: request(port, f"{session}/operations/{handle}/result/0")
        wait_for("Flink has run a statement", 60, lambda: fetch()["resultType"] != "NOT_READY")
        return fetch()

    def submit(self, query: suite.Query, labels: Path, sink_stream: str | None) -> None:
        """Starts a job. Without `sink_stream`, its results are discarded."""
        self._session = request(self._ports[2], "/v1/sessions", {})["sessionHandle"]
        for stream in query.streams:
            columns = COLUMNS[stream].replace("VARCHAR", "STRING")
            self._execute(
                f"CREATE TABLE {stream} ({columns.replace('TIMESTAMP', 'TIMESTAMP(3)')},"
                f" WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH ({kinesis_options(stream)},"
                " 'scan.stream.initpos' = 'TRIM_HORIZON', 'scan.shard-assigner' = 'uniform',"
                " 'scan.shard.getrecords.maxrecordcount' = '10000')"
            )
        sql = translate(query)
        if "timed_bid" in sql:
            self._execute("CREATE VIEW timed_bid AS SELECT *, PROCTIME() AS seen FROM bid")
        if query.reads_labels:
            self._execute(
                "CREATE TABLE labels (id BIGINT, label STRING) WITH ('format.type' = 'csv',"
                f" 'connector.type' = 'filesystem', 'connector.path' = 'file://{labels}',"
                " 'format.ignore-first-line' = 'true')"
            )
        options = kinesis_options(sink_stream) if sink_stream else "'connector' = 'blackhole'"
        result = self._execute(f"CREATE TABLE results WITH ({options}) AS {sql}")
        self._job = f"/jobs/{result['results']['data'][0]['fields'][0]}"
        wait_for(
            "the job runs", 60, lambda: all(v["status"] == "RUNNING" for v in self._get_vertices())
        )

    def _get_vertices(self) -> list[dict[str, Any]]:
        job = request(self._ports[1], self._job)
        if job["state"] == "FAILED":
            error = request(self._ports[1], f"{self._job}/exceptions")["root-exception"]
            raise RuntimeError(f"Flink's job failed: {error[:2000]}")
        return job["vertices"]

    def get_counts(self) -> tuple[int, int]:
        """Returns the numbers of records that the job's sources have read and its sink has got."""
        read = written = 0
        for vertex in self._get_vertices():
            path = f"{self._job}/vertices/{vertex['id']}/subtasks/metrics"
            names = [metric["id"] for metric in request(self._ports[1], path)]
            total = lambda pattern: sum(
                int(metric["sum"])
                for name in names
                if re.fullmatch(pattern, name)
                for metric in request(self._ports[1], f"{path}?agg=sum&get={name}")
            )
            read += total(r"Source__\w+\[\d+\]\.numRecordsOut")
            written += total(r"(Sink__)?results\[\d+\](__Writer)?\.numRecordsIn")
        return read, written

    def measure_live_heap(self) -> int:
        """Collects garbage in the TaskManager, and returns the bytes that remain on its heap."""
        jcmd = lambda command: subprocess.check_output(["jcmd", str(self.pids[1]), command])
        jcmd("GC.run")
        used = re.findall(rb"total \d+K, used (\d+)K", jcmd("GC.heap_info"))
        return 1024 * sum(map(int, used))

    def cancel(self) -> None:
        request(self._ports[1], f"{self._job}?mode=cancel", method="PATCH")
        request(self._ports[2], f"/v1/sessions/{self._session}", method="DELETE")
        wait_for("the job has released its slots", 60, self._is_ready)
