"""The measurements of the benchmark `workloads`. Each has a new stream.

With librdkafka, whose producers use acks=all and linger for 5 ms:

- put-N/CODEC: three producers write to N partitions.
- catch-up/CODEC: one consumer reads what put-12/CODEC has just written.
- groups/CODEC: one producer writes to 12 partitions. A record counts when five groups have it.
- peak: one producer for each codec writes to 12 partitions, and one group reads.
- latency: the same at half of the highest peak that Kafka has reached so far. It is measured from
  the time at which a record was due until the consumer has it.
- transactions/N: N producers commit transactions with one event for each of 3 of 12 partitions.
  Kafka responds to a commit before it has written the markers. If it therefore refuses the next
  transaction, librdkafka waits for 20 ms, so also compare the commits per CPU second.

With `sluice bench` and 12 shards, each against the baseline in parentheses:

- native-catch-up of JSON text with lz4, and of random bytes (a cluster without TLS and encryption)
- kinesis-put and kinesis-get of JSON text (the native protocol, also with 6,000 records in flight)
"""

import argparse
import contextlib
import itertools
import json
import os
import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

CODECS = "none", "lz4", "zstd"
IN_FLIGHT = 32768
NATIVE_RECORDS = 300000
Result = dict[str, float]
stream_numbers = itertools.count()


def parse_cpu_seconds(stat: str) -> float:
    fields = stat.rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Cluster:
    def __init__(self, name: str) -> None:
        words = shlex.split((args.work / f"{name}.env").read_text())
        self.env = dict(word.split("=", 1) for word in words if "=" in word)
        self.pids = self.env["PIDS"].split()

    def run(self, *command: str | Path) -> str:
        return subprocess.check_output(
            command, env=self.env, text=True, timeout=args.latency + 10 * args.seconds + 120
        )

    def run_librdkafka(self, words: str) -> Result:
        settings = [
            "security.protocol=SSL",
            f"ssl.ca.location={self.env.get('KAFKA_CA')}",
        ]
        if "SLUICE_CA" in self.env:
            settings = [
                "security.protocol=SASL_SSL",
                f"ssl.ca.location={self.env['SLUICE_CA']}",
                "sasl.mechanism=PLAIN",
                f"sasl.username={self.env['AWS_ACCESS_KEY_ID']}",
                f"sasl.password={self.env['AWS_SECRET_ACCESS_KEY']}",
            ]
        ports = re.findall(r":(\d+)", self.env["KAFKA_BOOTSTRAP_SERVERS"])
        words += f" --ports {','.join(ports)} --pids {','.join(self.pids)}"
        options = (f"--set={setting}" for setting in [*settings, "log_level=3"])
        compiler, total = self.read_compiler_seconds(), self.read_cpu_seconds()
        result = json.loads(
            self.run(args.work / "load-kafka", *words.split(), *options) or "{}"
        )
        compiler, total = (
            self.read_compiler_seconds() - compiler,
            self.read_cpu_seconds() - total,
        )
        return result | {"compiler_share": compiler / max(total, 0.01)}

    def run_bench(self, words: str) -> Result:
        settle()
        before = self.read_cpu_seconds()
        output = self.run(
            args.sluice, "bench", *words.split(), f"--records={NATIVE_RECORDS}"
        )
        result = json.loads(output.splitlines()[-1])
        if result["errors"] > 0:
            raise SystemExit(f"sluice bench {words}: {result['errors']} records failed")
        cpu = self.read_cpu_seconds() - before
        return {
            "records": result["records"],
            "seconds": result["seconds"],
            "server_cpu_s": cpu,
        }

    def read_cpu_seconds(self) -> float:
        return sum(
            parse_cpu_seconds(Path(f"/proc/{pid}/stat").read_text())
            for pid in self.pids
        )

    def read_compiler_seconds(self) -> float:
        """Returns the CPU time of Java's compiler threads, which shows whether Kafka is warm."""
        seconds = 0.0
        for pid in self.pids:
            for path in Path(f"/proc/{pid}/task").glob("*/stat"):
                with contextlib.suppress(OSError):  # the thread has ended
                    stat = path.read_text()
                    seconds += parse_cpu_seconds(stat) if "Compiler" in stat else 0
        return seconds

    @contextlib.contextmanager
    def topic(self, partitions: int) -> Iterator[str]:
        options = f"--stream s{next(stream_numbers)} --streams {partitions}"
        self.run_librdkafka(f"create {options}")
        settle()
        yield options
        self.run_librdkafka(f"delete {options}")
        time.sleep(1.1)  # until Kafka deletes the files

    @contextlib.contextmanager
    def stream(self) -> Iterator[str]:
        name = f"s{next(stream_numbers)}"
        self.run(args.sluice, "stream", "create", name, "--shards=12", "--limits=off")
        yield f"--stream {name} --shards 12"
        self.run(args.sluice, "stream", "delete", name)


def settle() -> None:
    """Waits up to 10 s for the background work of all servers, which would slow down the next."""
    os.sync()
    for _ in range(50):
        before = sum(cluster.read_cpu_seconds() for cluster in (sluice, plain, kafka))
        time.sleep(0.2)
        if (
            sum(cluster.read_cpu_seconds() for cluster in (sluice, plain, kafka))
            - before
            < 0.04
        ):
            return


def is_wanted(*names: str) -> bool:
    return any(re.search(args.only, name) for name in names)


def report(workload: str, is_baseline: bool, result: Result) -> None:
    line = {"round": number, "workload": workload, "baseline": is_baseline}
    print(
        json.dumps(line | {key: round(value, 3) for key, value in result.items()}),
        flush=True,
    )


def put(cluster: Cluster, options: str) -> Result:
    return cluster.run_librdkafka(
        f"put {options} --seconds {args.seconds} --depth {IN_FLIGHT}"
    )


def measure_puts(cluster: Cluster, codec: str, partitions: int) -> None:
    name, catch_up = f"put-{partitions}/{codec}", f"catch-up/{codec}"
    reads = partitions == 12 and is_wanted(catch_up)
    if reads or is_wanted(name):
        with cluster.topic(partitions) as topic:
            result = put(cluster, f"{topic} --codecs {codec},{codec},{codec}")
            report(name, cluster is kafka, result)
            if reads:
                settle()
                result = cluster.run_librdkafka(
                    f"read {topic} --records {result['all']}"
                )
                report(catch_up, cluster is kafka, result)


def measure_groups(cluster: Cluster, name: str, codecs: str, groups: int) -> float:
    with cluster.topic(12) as topic:
        result = put(cluster, f"{topic} --codecs {codecs} --groups {groups}")
    report(name, cluster is kafka, result)
    return result["records"] / result["seconds"]


def measure_latency(cluster: Cluster, rate: int) -> None:
    seconds = args.latency if number > 0 else args.seconds
    with cluster.topic(12) as topic:
        words = f"put {topic} --codecs {','.join(CODECS)} --groups 1 --depth 500000"
        result = cluster.run_librdkafka(f"{words} --rate {rate} --seconds {seconds}")
    report("latency", cluster is kafka, result)


def measure_transactions(cluster: Cluster, producers: int) -> None:
    name = f"transactions/{producers}"
    # Few requests are in flight, so Java's compiler needs longer warm-up rounds.
    seconds = args.seconds * (10 if number <= 0 and producers > 1 else 1)
    if is_wanted(name):
        with cluster.topic(12) as topic:
            words = f"put {topic} --transactional {producers} --seconds {seconds}"
            report(name, cluster is kafka, cluster.run_librdkafka(words))


def compare_with_kafka(clusters: list[Cluster]) -> None:
    for codec in CODECS:
        for partitions, cluster in itertools.product((1, 12, 100), clusters):
            measure_puts(cluster, codec, partitions)
        for cluster in clusters if is_wanted(f"groups/{codec}") else []:
            measure_groups(cluster, f"groups/{codec}", codec, 5)
    for producers, cluster in itertools.product((1, 16), clusters):
        measure_transactions(cluster, producers)
    if is_wanted("latency"):
        peaks.append(measure_groups(kafka, "peak", ",".join(CODECS), 1))
        for cluster in clusters:
            measure_latency(cluster, int(max(peaks) / 2))


def measure_protocol(is_native: bool) -> None:
    kinesis = f"--kinesis {sluice.env['KINESIS_ENDPOINTS']} --connections 12"
    with sluice.stream() as stream:
        options = f"{stream} --compressible {'--depth 6000' if is_native else kinesis}"
        report("kinesis-put", is_native, sluice.run_bench(f"put {options}"))
        sluice.run_bench(f"read {stream}")  # fills the page cache
        report("kinesis-get", is_native, sluice.run_bench(f"read {options}"))


def measure_encryption(cluster: Cluster, data: str) -> None:
    with cluster.stream() as stream:
        words = f"read {stream} {'--compressible' if data == 'lz4' else ''}"
        cluster.run_bench(words)  # writes the records, and fills the page cache
        report(f"native-catch-up/{data}", cluster is plain, cluster.run_bench(words))


def compare_with_native(direction: int) -> None:
    for data, cluster in itertools.product(
        ("lz4", "random"), [sluice, plain][::direction]
    ):
        if is_wanted(f"native-catch-up/{data}"):
            measure_encryption(cluster, data)
    if is_wanted("kinesis-put", "kinesis-get"):
        for is_native in [False, True][::direction]:
            measure_protocol(is_native)


parser = argparse.ArgumentParser()
parser.add_argument("sluice")
parser.add_argument("work", type=Path)
parser.add_argument("--only", required=True, type=re.compile)
for option in "--rounds", "--seconds", "--latency", "--warmup":
    parser.add_argument(option, required=True, type=int)
args = parser.parse_args()

sluice, plain, kafka = (
    Cluster("sluice-tls"),
    Cluster("sluice-plain"),
    Cluster("kafka-tls"),
)
peaks: list[float] = []
for number in range(1 - args.warmup, args.rounds + 1):
    direction = 1 if number % 2 else -1
    compare_with_kafka([sluice, kafka][::direction] if number > 0 else [kafka])
    if number > 0:
        compare_with_native(direction)
