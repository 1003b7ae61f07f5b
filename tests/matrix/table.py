"""The matrix: its writers, readers and states, and what each protocol can express."""

from typing import NamedTuple

import source


def words(text):
    return frozenset(text.split())


class Writer(NamedTuple):
    """Every writer can write a JSON object. `features` names the other records of samples.py."""

    features: frozenset
    ordered: bool = False  # a shard gets its records in order, even those of different keys
    aggregates: bool = False  # in the KPL's format, unless the distribution is kafka


KEYED = words("key repeated_key empty_value binary_value")
WHOLE = KEYED | words("kafka_key null_key null_value headers timestamp no_timestamp")
KEYED |= words("no_timestamp")
KAFKA = WHOLE - words("no_timestamp")
WRITERS = {
    "put": Writer(WHOLE, ordered=True),
    "put-zstd": Writer(WHOLE, ordered=True),
    "produce": Writer(KEYED),
    "produce-aggregated": Writer(KEYED, aggregates=True),
    "python-client": Writer(WHOLE, ordered=True),
    "python-producer": Writer(WHOLE),
    "python-transform": Writer(WHOLE),
    "agent": Writer(words("no_timestamp")),  # the key is the MD5 of the line
    "kinesis-single": Writer(KEYED, ordered=True),
    "kinesis": Writer(KEYED),
    "kpl": Writer(KEYED, aggregates=True),
    "query": Writer(words("key null_value no_timestamp")),  # may combine a key's changes
    "transform": Writer(WHOLE),
    "console": Writer(WHOLE, ordered=True),
    "kafka-small": Writer(KAFKA, ordered=True),  # is stored in the native format
    "kafka-transaction": Writer(KAFKA | words("large_batch"), ordered=True),  # commits
} | {
    f"kafka-{codec}": Writer(KAFKA | words("large_batch"), ordered=True)
    for codec in source.kafka_codecs()
}


class Reader(NamedTuple):
    """`fields` names properties of model.Row. `order` is one of those in model.Model.scope()."""

    fields: frozenset
    order: str
    unpacks: bool = False  # gets the records in an aggregate instead of the aggregate
    lag: bool = False
    skips_deletes: bool = False  # gets no record with empty data
    bounded: bool = False  # ends at the present, and fails if a transaction hides records


KINESIS_FIELDS = words("partition_key data shard sequence arrival")
NATIVE_FIELDS = KINESIS_FIELDS | words("key null headers timestamp")
CLI_FIELDS = NATIVE_FIELDS | words("partition kafka_offset")
KAFKA_FIELDS = words("key data null headers time partition kafka_offset")
SQL_FIELDS = words("key text null headers time shard sequence arrival")
READERS = {
    "get": Reader(CLI_FIELDS, "lineage", lag=True, bounded=True),
    "get-deaggregated": Reader(CLI_FIELDS, "lineage", unpacks=True, bounded=True),
    "get-last": Reader(CLI_FIELDS, "lineage", bounded=True),
    "push": Reader(CLI_FIELDS, "lineage"),
    "consume": Reader(CLI_FIELDS, "lineage", unpacks=True, lag=True),
    "consume-push": Reader(CLI_FIELDS, "lineage", unpacks=True, lag=True),
    "multilang": Reader(KINESIS_FIELDS, "lineage", unpacks=True),
    "transform": Reader(words("key data null headers timestamp"), "key", unpacks=True),
    "python-client": Reader(NATIVE_FIELDS, "lineage", bounded=True),
    "python-consumer": Reader(NATIVE_FIELDS, "lineage", unpacks=True, lag=True),
    "kinesis": Reader(KINESIS_FIELDS, "shard"),
    "kinesis-push": Reader(KINESIS_FIELDS, "shard"),
    "kafka": Reader(KAFKA_FIELDS, "partition", lag=True),
    "kafka-without-codecs": Reader(KAFKA_FIELDS, "partition"),
    "sql": Reader(SQL_FIELDS, "shard", unpacks=True, bounded=True),
    "query": Reader(SQL_FIELDS, "key", unpacks=True, skips_deletes=True),
    "query-rebuild": Reader(SQL_FIELDS, "shard", unpacks=True, skips_deletes=True),
    "function": Reader(NATIVE_FIELDS, "lineage", lag=True),
    "delivery": Reader(words("data"), "lineage", unpacks=True, lag=True),
    "delivery-transformation": Reader(NATIVE_FIELDS, "lineage", unpacks=True),
    "console": Reader(CLI_FIELDS, "shard", unpacks=True),
}


class State(NamedTuple):
    """`steps` names functions of states.py. In the step `write`, every writer writes."""

    steps: str
    distributions: str = "keys kafka"
    quick: str = ""  # the distribution that is also in the quick form


STATES = {
    "plain": State("write write", "keys kafka auto"),
    "zstd": State("compress write write", "keys"),
    "split": State("write split write"),
    "merged": State("write merge write", "keys"),  # the other distributions do not allow it
    "rescaled": State("write rescale write"),
    "grown": State("write add_partitions write", "kafka"),
    "revived": State("write merge write_to_idle_partition write", "keys"),
    "compacted": State("write write compact write"),
    "compacted-with-retention": State("write write compact_and_delete", "kafka"),
    "compacted-split": State("write split write compact", quick="keys"),
    "compacted-merged": State("write merge write compact", "keys"),
    "uncompacted": State("write write compact stop_compaction write", "keys"),
    "tiered": State("write split write tier"),
    "trimmed": State("write trim write", quick="kafka"),
    "restored": State("write restore write"),
    "restored-idle": State("write restore", "kafka"),
    "restored-compacted": State("write write compact restore write", "kafka"),
    "migrated": State("migrate", "kafka"),
    "migrated-tiered": State("migrate add_partitions write tier", "kafka"),
    "migrated-compacted": State("migrate compact write", "kafka"),
    "aborted": State("write begin abort write begin abort", "kafka"),
    "aborted-split": State("write begin split abort write", "keys"),
    "aborted-compacted": State("write write begin abort compact begin abort", "kafka"),
    "aborted-tiered": State("write begin merge abort write tier", "keys"),
    "committed-merged": State("write begin merge commit write", "keys"),
    "open": State("write begin put_hidden", "kafka"),
    "open-split": State("write begin put_hidden split", "keys"),
    "open-compacted": State("write write begin compact", "keys"),
    "open-tiered": State("write begin merge tier", "keys"),
}

# What source.py finds in the product, and the entries above that cover it. An entry that begins
# with "-" gives the reason why the matrix has none.
BENCHMARK = "- a benchmark or demonstration, with its own records"
HIDDEN = "- uses hidden streams only"
LETTERS = "- dead letters have their own format: kafka/interop.py"
PROBE = "- checks a position or a header, and returns no record"
BOOKKEEPING = "- does not change which records a reader gets"
COVERED_BY = {
    "writer": {
        "client/agent/agent.c": "agent",
        "client/cli/bench/bench_growth.c": BENCHMARK,
        "client/cli/bench/bench_load.c": BENCHMARK,
        "client/cli/bench/bench_publish.c": BENCHMARK,
        "client/cli/bench/bench_scale.c": BENCHMARK,
        "client/cli/dev/demo_traffic.c": BENCHMARK,
        "client/cli/jobs/dead_letter.c": LETTERS,
        "client/cli/records/produce.c": "produce produce-aggregated",
        "client/cli/records/put.c": "put",
        "client/cli/records/tombstones.c": "- repeats the delete records of put in other shards",
        "client/cli/records/transform.c": "transform",
        "client/common/function_code.c": HIDDEN,
        "client/python/src/client.c": "python-client",
        "client/python/src/consumer.c": "python-transform",
        "client/python/src/producer.c": "python-producer",
        "client/worker/dead_letter.c": LETTERS,
        "client/worker/functions/mapping_failures.c": "- writes reports of failures, not records",
        "client/worker/log_writer.c": HIDDEN,
        "client/worker/queries/link.c": HIDDEN,
        "client/worker/queries/query.c": "query",
        "server/aws/kinesis/kinesis_producers.c": "kinesis kpl",
        "server/aws/logs/logs_put.c": HIDDEN,
        "server/console/put.c": "console",
        "Kinesis PutRecord": "kinesis-single",
        "Kinesis PutRecords": "kinesis",
        "codec plain": "console",
        "codec lz4": "put",
        "codec zstd": "put-zstd",
        "codec kafka_plain": "kafka-plain",
        "codec kafka_gzip": "kafka-gzip",
        "codec kafka_snappy": "kafka-snappy",
        "codec kafka_lz4": "kafka-lz4",
        "codec kafka_zstd": "kafka-zstd",
    },
    "reader": {
        "client/cli/bench/bench_growth_check.c": BENCHMARK,
        "client/cli/bench/bench_readers.c": BENCHMARK,
        "client/cli/jobs/dead_letter_reader.c": LETTERS,
        "client/cli/jobs/log_tail.c": HIDDEN,
        "client/cli/migrate/overlap.c": "- compares a copy with its source: kafka/migrate.py",
        "client/cli/records/consume.c": "consume consume-push multilang",
        "client/cli/records/get.c": "get get-deaggregated",
        "client/cli/records/records_last.c": "get-last",
        "client/cli/records/tail.c": "push",
        "client/cli/records/transform.c": "transform",
        "client/cli/streams/app_skip.c": PROBE,
        "client/cli/streams/group_plan.c": PROBE,
        "client/cli/streams/stream_keys.c": PROBE,
        "client/common/function_code.c": HIDDEN,
        "client/python/src/client.c": "python-client",
        "client/python/src/consumer.c": "python-consumer",
        "client/query/shell/scan.c": "sql",
        "client/worker/delivery/delivery.c": "delivery delivery-transformation",
        "client/worker/delivery/repair.c": "- repeats lost commits; see tests/stores/mirrors.py",
        "client/worker/delivery/restore_check.c": PROBE,
        "client/worker/functions/mapping.c": "function",
        "client/worker/job_loop.c": "- implements job_fetch()",
        "client/worker/queries/link.c": HIDDEN,
        "client/worker/queries/originals.c": LETTERS,
        "client/worker/queries/partition_key.c": HIDDEN,
        "client/worker/queries/query.c": "query",
        "client/worker/queries/rebuild_history.c": "query-rebuild",
        "client/worker/queries/rebuild_table.c": "- see tests/stores/recovery_queries.sh",
        "client/worker/queries/snapshot_partition.c": HIDDEN,
        "client/worker/queries/update.c": HIDDEN,
        "server/aws/analytics/analytics_discover.c": "- returns a schema, from a sample",
        "server/aws/kinesis/kinesis_get.c": "kinesis",
        "server/aws/kinesis/kinesis_subscribe.c": "kinesis-push",
        "server/aws/logs/logs_scan.c": HIDDEN,
        "server/console/records.c": "console",
        "server/kafka/fetch/fetch_connection.c": "kafka",
        "server/kafka/fetch/fetch_partition.c": "kafka kafka-without-codecs",
        "server/kafka/fetch/read_ahead.c": "kafka-without-codecs",
        "server/kafka/fetch/time_search.c": "kafka",
        "Kinesis GetRecords": "kinesis",
        "Kinesis SubscribeToShard": "kinesis-push",
        "job DELIVERY": "delivery",
        "job FUNCTION": "function",
        "job LAYER": "- reads no stream",
        "job MAPPING": "function",
        "job QUERY": "query",
    },
    "state": {
        "cleanup COMPACT": "compacted",
        "cleanup COMPACT_DELETE": "compacted-with-retention",
        "cleanup DELETE": "plain uncompacted",
        "distribution AUTO": "plain",
        "distribution BY_KEYS": "plain",
        "distribution KAFKA": "plain",
        "entry BEGIN": "open",
        "entry CLOCK": BOOKKEEPING,
        "entry CLOSE": "split merged",
        "entry COMPLETE": BOOKKEEPING,
        "entry END": "aborted committed-merged",
        "entry FENCE": BOOKKEEPING,
        "entry FORGET": BOOKKEEPING,
        "entry HANDOVER": BOOKKEEPING,
        "entry ITEMS": HIDDEN,
        "entry OPEN": "plain",
        "entry PAGED": BOOKKEEPING,
        "entry PRODUCERS": BOOKKEEPING,
        "entry RECOVERED": "- needs five nodes; integration/recovery/ reads such shards",
        "entry RELEASE": "tiered",
        "entry RESTORED": "restored",
        "entry RESTORING": "restored",
        "entry RETRACT": "- repairs a damaged store from the local records",
        "entry SETTINGS": "zstd",
        "entry STORED": "tiered",
        "entry TICK": BOOKKEEPING,
        "entry TRIM": "trimmed",
        "reshard COUNT": "rescaled",
        "reshard KAFKA_READ": "- changes no shard",
        "reshard KAFKA_WRITE": "revived",
        "reshard MERGE": "merged",
        "reshard PARTITIONS": "grown",
        "reshard SPLIT": "split",
    },
}
