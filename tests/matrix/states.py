"""The steps that bring a stream, and its model, into a state of the table."""

import itertools

import cluster
import formats
import migrating
import samples
import table
import writers
from checks import check, wait_for
from cluster import KAFKA, WAIT_S, WORK, describe, run
from confluent_kafka.admin import AdminClient, NewPartitions
from model import Record

NEVER = "300d"  # the cluster's hour lasts a second


def create(stream, uses_store, migrates):
    size = "--mode on-demand" if stream.distribution == "auto" else "--shards 2"
    options = f"--distribution {stream.distribution} --retention forever"
    if migrates:
        migrating.create(stream.name, 2)
        run(f"stream update {stream.name} --retention forever")
    else:
        run(f"stream create {stream.name} {size} {options}")
    if not uses_store:
        run(f"store exclude {stream.name}")


def write(stream):
    for name, writer in table.WRITERS.items():
        if writer.aggregates and stream.distribution == "auto":
            continue  # the manual forbids it, because the KCL would drop the records
        features = writer.features
        if stream.compacts and name.startswith("kafka-"):
            features -= {"null_key"}  # Kafka refuses it too
        records = samples.generate(name, features, stream.rounds)
        stream.model.add(name, writer, records)
        writers.FUNCTIONS[name](stream, records)
    stream.model.locate(cluster.get(f"get {stream.name}"), stream.layout)
    stream.rounds += 1


def migrate(stream):
    """The batches have gaps before, between and after their records, and the last is empty."""
    start, step = 5 << 31, 8
    writer, model = table.WRITERS["kafka-zstd"], stream.model
    records = samples.generate("migration", writer.features, 1)
    status = describe(f"stream describe {stream.name}")
    check(f"{stream.name} is migrating", status["migrating_from"] == "test")
    for shard, partition in stream.layout.partition_of.items():
        own = [r for r in records if formats.murmur2(r.key or b"") % 2 == partition]
        placed = {start + 1 + i + i // 2 * 3: r for i, r in enumerate(own)}
        cuts = [0, *range(start + step, max(placed) + 3 * step, step)]
        hash_key = int(stream.layout.shards[shard]["start_hash"]).to_bytes(16, "big")
        for first, end in itertools.pairwise(cuts):
            migrating.put(bytes.fromhex(status["id"]), range(first, end), placed, shard, hash_key)
        run(f"stream trim {stream.name} --shard {shard} --offset {start}")
        model.ends[shard] = model.kafka_ends[partition] = start
        model.absent |= {(partition, n) for n in range(start, cuts[-1]) if n not in placed}
        model.pass_absent(shard, partition)
    migrating.finish(stream.name)
    model.add("migration", writer, records)
    model.locate(cluster.get(f"get {stream.name}"), stream.layout)


def begin(stream):
    """Opens a transaction that updates and deletes keys of the last round."""
    name, layout = "kafka-transaction", stream.layout
    records = samples.generate(name, table.WRITERS[name].features - {"null_key"}, stream.rounds)
    records = [r._replace(value=r.value and r.value.replace(b"xx", b"oo")) for r in records]
    producer, partitions = writers.kafka(stream, records, "zstd", begins=True)
    shard_of = {layout.partition_of[shard]: shard for shard in layout.open}
    assert set(partitions) == set(shard_of), "the transaction holds every open shard"
    stream.transaction = producer, records, layout, [(shard_of[p], p) for p in partitions]
    stream.model.hidden, stream.model.held = len(records), set(layout.open)


def put_hidden(stream):
    """Another writer's records wait for the transaction, which stays open."""
    records = samples.generate("put", table.WRITERS["put"].features, stream.rounds)
    writers.put(stream, records)
    stream.model.hidden += len(records)


def commit(stream):
    producer, records, layout, _ = stream.transaction
    producer.commit_transaction(cluster.TIMEOUT_S)
    stream.model.end_transaction([])
    stream.model.add("kafka-transaction", table.WRITERS["kafka-transaction"], records)
    stream.model.locate(cluster.get(f"get {stream.name}"), layout)


def abort(stream):
    producer, *_, positions = stream.transaction
    producer.abort_transaction(cluster.TIMEOUT_S)
    stream.model.end_transaction(positions)


def compress(stream):
    run(f"stream update {stream.name} --config compression.type=zstd")


def split(stream):
    """Splits the shard of the last record, whose key is written again in each round."""
    [*_, last] = (s for s in stream.model.stored if s.record.key == b"shared")
    run(f"shard split {stream.name} {last.position['shard']}")


def merge(stream):
    run(f"shard merge {stream.name} 0 1")


def rescale(stream):
    run(f"stream update {stream.name} --shards 3")


def add_partitions(stream):
    admin = AdminClient(KAFKA)
    admin.create_partitions([NewPartitions(stream.name, 5)])[stream.name].result()


def write_to_idle_partition(stream):
    """The cluster splits a shard to continue the partition."""
    record = Record(None, b'{"id":"idle","pad":""}', timestamp=samples.T0)
    stream.model.add("kafka-small", table.WRITERS["kafka-small"], [record])
    writers.kafka(stream, [record], "plain", partition=1)


def compact(stream, policy="compact"):
    """Compacts all records. Later ones stay in the log, so that readers need both."""
    update = f"stream update {stream.name}"
    lags = "--min-compaction-lag 1s --max-compaction-lag 1s"
    run(f"{update} --yes --cleanup {policy} --tombstone-retention {NEVER} {lags}")
    stream.model.compact()
    stream.compacts = True
    live = {(s.position["shard"], s.position["offset"]) for s in stream.model.stored}
    closed = set(stream.layout.shards) - set(stream.layout.open)
    if closed and stream.distribution == "keys":  # otherwise a split moves most keys
        has_gap = any((shard, stream.model.ends[shard] - 1) not in live for shard in closed)
        check(f"{stream.name} has a closed shard that ends in a gap", has_gap)

    def is_compacted():
        status = describe(f"stream describe {stream.name}")
        copied = status.get("compaction", {}).get("records")  # unknown while the copy is created
        return status["records"] - stream.model.hidden == copied == len(stream.model.stored)

    wait_for(f"{stream.name} has {len(stream.model.stored)} compacted records", 60, is_compacted)
    run(f"{update} --min-compaction-lag {NEVER} --max-compaction-lag {NEVER}")


def compact_and_delete(stream):
    run(f"stream update {stream.name} --retention {NEVER} --yes")
    compact(stream, "compact,delete")


def stop_compaction(stream):
    run(f"stream update {stream.name} --cleanup delete --yes")
    stream.compacts = False


def tier(stream):
    def is_released():
        [sizes] = (s for s in describe("store describe")["streams"] if s["name"] == stream.name)
        return sizes["local_bytes"] == 0 and sizes["stored_bytes"] > 0

    wait_for(f"{stream.name} is only in the store", WAIT_S, is_released)


def trim(stream):
    """Trims a shard in the middle of a batch that a Kafka producer has compressed."""
    batch = [s for s in stream.model.stored if s.record.key == b"kafka-gzip:large"]
    shard, offset = (batch[5].position[name] for name in ("shard", "offset"))
    run(f"stream trim {stream.name} --shard {shard} --offset {offset}")
    stream.model.trim(shard, offset)


def restore(stream):
    run(f"stream delete {stream.name} --force")
    run(f"cluster restore file://{WORK}/store --stream {stream.name}")


def reach(stream, state):
    steps = state.steps.split()
    create(stream, not {"tier", "restore"}.isdisjoint(steps), "migrate" in steps)
    stream.layout = cluster.Layout(stream.name)
    for step in steps:
        globals()[step](stream)
        wait_for(
            f"{stream.name} is active",
            WAIT_S,
            lambda: describe(f"stream describe {stream.name}")["status"] == "ACTIVE",
        )
        stream.layout = cluster.Layout(stream.name)
