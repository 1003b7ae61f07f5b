"""The destructive operations, the losses that they do not name, and how each path reaches them.

In every text, NAME is the object that the test has created for one attempt. The console's pages
send the requests of the path "api", and tests/console/ checks their dialogs.
"""

from dataclasses import dataclass, field


@dataclass
class Loss:
    """What the operation would also destroy, and the steps that bring that about."""

    name: str
    steps: list
    waiver: str | None  # the option that accepts it; the API's is always "force"
    needs_pause: bool = False  # of the backup, before the steps
    paths: tuple = ("terminal", "script", "sql", "api")  # on which it is unnamed
    needs_yes: bool = False  # a script must also accept the loss that the command names


@dataclass
class Operation:
    name: str
    covers: str  # as in losses_coverage.py
    setup: list  # steps: a command, or the name of a method of losses.World
    probe: str  # a command whose status or output changes if the operation takes effect
    command: str = ""
    sql: str = ""
    api: tuple = ()  # the request and its message
    others: dict = field(
        default_factory=dict
    )  # AWS's and Kafka's paths, which keep their meaning
    losses: list = field(default_factory=list)
    pattern: str = "NAME"  # the part of the probe's output that counts


COMMAND = ("terminal", "script")
STREAM = ["stream create NAME --shards 1"]
FILLED = [*STREAM, "put_records"]
SOURCE = [
    "stream create NAME_in --shards 1",
    "stream columns NAME_in 'v BIGINT'",
    "put_input",
]
TOTALS = "MATERIALIZED VIEW NAME AS SELECT v, count(*) AS n FROM NAME_in {} GROUP BY v"
EDITED = TOTALS.format("WHERE v > 0")
VIEW = [*SOURCE, f"sql 'CREATE {TOTALS.format('')}'", "await_view"]
HOOK = "connection create NAME_hook --kind http --address http://127.0.0.1:9/"
DELIVERY = "delivery create NAME_out --from NAME --to http --connection NAME_hook --start latest"
FUNCTION = ["function create NAME --http NAME_hook"]
MAPPING = [
    "stream create NAME --shards 1",
    "mapping create NAME --from NAME --function NAME",
]
QUERY = {"kind": "QUERY", "name": "NAME"}
OLDEST = {"kind": "TRIM_HORIZON"}
LOG_GROUP = ["logs create NAME --retention 30"]
POLICY = (
    '{"Statement": {"Effect": "Allow", "Action": "kinesis:List*", "Resource": "*"}}'
)
GROUP = {
    "change": "RESET",
    "group": "NAME",
    "stream": "NAME",
    "start": {"kind": "LATEST"},
}

COMPACTED = ["stream create NAME --shards 2 --cleanup compact"]
MOVED_KEYS = Loss("deletions", ["put_records"], "--force")
LIMITED = Loss("records", ["stream update NAME --retention-size 1025", "put_records"], "--yes")
READER = Loss("a reading job", [HOOK, DELIVERY], "--force")
READING_APPLICATION = Loss("a running application", ["join_application"], "--force")
EXPIRED = ["stream trim NAME_in --all"]
STATE = Loss("state", EXPIRED, "--yes")
ENCRYPTED = Loss(
    "a stream's key", [*STREAM, "stream encrypt NAME alias/NAME"], "--force"
)


def unsaved(*steps, needs_yes=False):
    name = "records that the backup lacks"
    return Loss(name, list(steps), "--force", needs_pause=True, needs_yes=needs_yes)


def edit_query(name, setup, method, keeps_state=False):
    """An update by the JSON API, which stores the query exactly as it is sent."""
    return Operation(
        f"update a query's {name}",
        "native job_change.UPDATE",
        setup,
        "-o json query describe NAME",
        pattern=r'"version": ?1\b',
        api=("job_change", method),
        losses=[] if keeps_state else [STATE],
    )


OPERATIONS = [
    Operation(
        "delete a stream",
        "sluice stream delete, native stream_delete, kinesis DeleteStream, kafka DeleteTopics",
        FILLED,
        "stream describe NAME",
        command="stream delete NAME",
        api=("stream_delete", {"name": "NAME"}),
        others={"aws": "delete_by_kinesis", "kafka": "delete_by_kafka"},
        losses=[READER, READING_APPLICATION, unsaved()],
    ),
    Operation(
        "trim a stream",
        "sluice stream trim, native stream_trim, native compaction_trim, kafka DeleteRecords",
        FILLED,
        "get NAME",
        pattern="record",
        command="stream trim NAME --all",
        api=("stream_trim", {"stream": "NAME", "shard": 0, "to_end": True}),
        others={"kafka": "trim_by_kafka"},
        losses=[unsaved()],
    ),
    Operation(
        "split a shard",
        "sluice shard split, native stream_reshard.SPLIT",
        STREAM,
        "-o json stream describe NAME",
        pattern='"open_shards": ?2',
        command="shard split NAME 0",
        api=("stream_reshard", {"name": "NAME", "kind": "SPLIT", "shard": 0}),
        losses=[Loss("deletions", ["stream update NAME --cleanup compact", "put_records"], "--force")],
    ),
    Operation(
        "split an unused compacted stream",
        "sluice shard split",
        COMPACTED,
        "-o json stream describe NAME",
        pattern='"open_shards": ?3',
        command="shard split NAME 0",
        losses=[MOVED_KEYS],
    ),
    Operation(
        "turn compaction on, with more shards",
        "sluice stream update",
        STREAM,
        "-o json stream describe NAME",
        pattern='"cleanup": ?"compact|"open_shards": ?2',
        command="stream update NAME --cleanup compact --shards 2",
        losses=[MOVED_KEYS],
    ),
    Operation(
        "compact a stream without keys",
        "native stream_update",
        ["stream create NAME --mode on-demand"],
        "stream describe NAME --configs",
        pattern=r"cleanup.policy\W+compact",
        command="stream update NAME --cleanup compact",
        api=("stream_update", {"name": "NAME", "topic": {"cleanup": "COMPACT"}}),
        losses=[Loss("deletions", ["stream update NAME --distribution auto"], None)],
    ),
    Operation(
        "turn compaction off",
        "native stream_update",
        [*STREAM, "stream update NAME --cleanup compact"],
        "stream describe NAME --configs",
        pattern=r"cleanup.policy\W+compact",
        command="stream update NAME --cleanup delete",
        api=("stream_update", {"name": "NAME", "topic": {"cleanup": "DELETE"}}),
        losses=[
            LIMITED,
            Loss(
                "old records",
                ["stream update NAME --retention 1m", "put_records", "await_minute"],
                "--force",
                paths=("api",),
            ),
        ],
    ),
    Operation(
        "shorten a retention",
        "sluice stream update",
        STREAM,
        "stream describe NAME --configs",
        pattern=r"\b360000\b",
        command="stream update NAME --retention 6m",
        api=("stream_update", {"name": "NAME", "topic": {"retention_ms": 360000}}),
        losses=[
            Loss("records", ["put_records"], "--yes", paths=COMMAND),
            unsaved("put_records", needs_yes=True),
        ],
    ),
    Operation(
        "limit a stream's size",
        "native stream_update",
        STREAM,
        "stream describe NAME --configs",
        pattern="1025",
        command="stream update NAME --retention-size 1025",
        api=("stream_update", {"name": "NAME", "topic": {"retention_bytes": 1025}}),
        others={"kafka": "limit_by_kafka"},
        losses=[
            Loss("records", ["put_records"], "--yes", paths=COMMAND),
            unsaved("put_records", needs_yes=True),
        ],
    ),
    Operation(
        "turn compaction on",
        "native stream_update",
        STREAM,
        "stream describe NAME --configs",
        pattern=r"cleanup.policy\W+compact",
        command="stream update NAME --cleanup compact",
        api=("stream_update", {"name": "NAME", "topic": {"cleanup": "COMPACT"}}),
        losses=[
            Loss("records", ["put_records"], "--yes", paths=COMMAND),
            unsaved("put_records", needs_yes=True),
        ],
    ),
    Operation(
        "delete a log group",
        "sluice logs delete, native log_group_change.DELETE",
        LOG_GROUP,
        "logs describe NAME",
        command="logs delete NAME",
        api=("log_group_change", {"change": "DELETE", "group": {"name": "NAME"}}),
        losses=[unsaved("put_event")],
    ),
    Operation(
        "limit a log group's size",
        "sluice logs update, native log_group_change.SIZE, native log_group_change.RETENTION",
        LOG_GROUP,
        "-o json logs describe NAME",
        pattern="104857600",
        command="logs update NAME --max-size 100MiB",
        api=(
            "log_group_change",
            {"change": "SIZE", "group": {"name": "NAME", "max_bytes": 100 << 20}},
        ),
        losses=[unsaved("put_event")],
    ),
    Operation(
        "delete a view",
        "sluice query delete, native job_change.DELETE",
        VIEW,
        "stream describe NAME",
        command="query delete NAME",
        sql="DROP MATERIALIZED VIEW NAME",
        api=("job_change", {"change": "DELETE", "job": QUERY}),
        losses=[READER, READING_APPLICATION, unsaved()],
    ),
    Operation(
        "update a query",
        "sluice query update, native job_change.UPDATE",
        VIEW,
        "query describe NAME",
        pattern="WHERE v > 0",
        command=f"query update NAME 'CREATE {EDITED}'",
        sql=f"CREATE OR REPLACE {EDITED}",
        api=("job_change", "make_query_edit"),
        losses=[STATE],
    ),
    edit_query("memory", [*VIEW, *EXPIRED], "make_memory_edit", keeps_state=True),
    edit_query("layout", [*VIEW, *EXPIRED], "make_layout_edit", keeps_state=True),
    edit_query("format", VIEW, "make_format_edit"),
    edit_query("declared type", VIEW, "make_type_edit"),
    edit_query("declared path", VIEW, "make_path_edit"),
    edit_query("inferred path", [step for step in VIEW if "columns" not in step], "make_path_edit"),
    edit_query(
        "memory after new formats", [*VIEW, "stream formats NAME_in debezium"], "make_memory_edit"
    ),
    Operation(
        "restart a query",
        "sluice query resume",
        [*VIEW, "query pause NAME"],
        "-o json query describe NAME",
        pattern='"state": ?"paused"',
        command="query resume NAME --start oldest",
        api=(
            "job_change",
            {"change": "RESUME", "job": QUERY | {"query": {"start": OLDEST}}},
        ),
        losses=[STATE],
    ),
    Operation(
        "reset a query's position",
        "native application_reset",
        [*VIEW, "query pause NAME", "await_no_workers"],
        "-o json app describe query:NAME",
        pattern=r'"run": ?1\b',
        api=("application_reset", {"stream": "@query:NAME", "start": OLDEST}),
        losses=[STATE],
    ),
    Operation(
        "delete an application",
        "sluice app delete",
        [*STREAM, "create_application"],
        "app list",
        command="app delete NAME",
        api=("stream_delete", {"name": "@NAME"}),
        losses=[READING_APPLICATION, Loss("a protected table", ["protect_table"], None)],
    ),
    Operation(
        "delete a function",
        "sluice function delete",
        [HOOK, *FUNCTION],
        "function describe NAME",
        command="function delete NAME",
        api=(
            "job_change",
            {"change": "DELETE", "job": {"kind": "FUNCTION", "name": "NAME"}},
        ),
        losses=[Loss("a mapping", MAPPING, "--force")],
    ),
    Operation(
        "delete a connection",
        "sluice connection delete, native connection_change.DELETE",
        [HOOK],
        "connection describe NAME_hook",
        command="connection delete NAME_hook",
        api=(
            "connection_change",
            {"change": "DELETE", "connection": {"name": "NAME_hook"}},
        ),
        losses=[Loss("a job", FUNCTION, None)],
    ),
    Operation(
        "delete a key",
        "sluice key delete, native key_change.SCHEDULE_DELETION",
        ["key create --alias alias/NAME"],
        "key describe alias/NAME",
        pattern="(?i)pending.?deletion",
        command="key delete alias/NAME",
        api=("key_change", {"kind": "SCHEDULE_DELETION", "key": "alias/NAME"}),
        losses=[ENCRYPTED],
    ),
    Operation(
        "delete a key's material",
        "sluice key drop-material, native key_change.DROP_MATERIAL",
        ["key create --alias alias/NAME --external", "import_material"],
        "key describe alias/NAME",
        pattern="(?i)pending.?import",
        command="key drop-material alias/NAME",
        api=("key_change", {"kind": "DROP_MATERIAL", "key": "alias/NAME"}),
        losses=[ENCRYPTED],
    ),
    Operation(
        "delete a policy",
        "sluice policy delete, native access_change.POLICY_DELETE",
        ["set_policy"],
        "policy list",
        command="policy delete NAME",
        api=("access_change", {"kind": "POLICY_DELETE", "policy": "NAME"}),
        losses=[
            Loss("a user", ["user create NAME", "policy attach NAME --user NAME"], None)
        ],
    ),
    Operation(
        "create a policy",
        "native access_change.POLICY_SET",
        [],
        "policy show NAME",
        pattern="kinesis:List",
        api=(
            "access_change",
            {
                "kind": "POLICY_SET",
                "policy": "NAME",
                "document": POLICY,
                "if_absent": True,
            },
        ),
        losses=[Loss("an existing one", ["set_policy"], None)],
    ),
    Operation(
        "reset a group",
        "sluice group reset, native kafka_group_change.RESET",
        [*FILLED, "group reset NAME --create --stream NAME --start oldest"],
        "-o json group lag NAME",
        pattern='"offset": ?100',
        command="group reset NAME --stream NAME --start latest",
        api=("kafka_group_change", GROUP),
        losses=[
            Loss(
                "the reset, if the name is mistyped", ["group delete NAME"], "--create"
            )
        ],
    ),
]

# The operations that the test does not run, by the reason.
NAMED = {
    "They remove only what they name": (
        "sluice consumer remove, native consumer_remove, sluice group delete, "
        "native kafka_group_change.DELETE, sluice delivery delete, sluice mapping delete, "
        "sluice function version delete, native job_change.DELETE_VERSION, "
        "sluice function alias delete, native job_change.DELETE_ALIAS, "
        "sluice function layer delete, sluice quota delete, native key_change.ALIAS_DELETE, "
        "sluice node remove, native node_change.REMOVE"
    ),
    "They revoke access, which no dependent may prevent": (
        "sluice user delete, native access_change.USER_DELETE, sluice user key delete, "
        "native access_change.KEY_DELETE, sluice user password delete, "
        "native access_change.PASSWORD_DELETE, sluice user clear-acls, "
        "native access_change.ACLS_CLEAR, native access_change.ACLS_REMOVE, sluice role delete, "
        "sluice provider delete, sluice function permission remove, "
        "native job_change.REMOVE_PERMISSION"
    ),
    "The loss is their purpose": (
        "sluice app reset, sluice app skip-lost, sluice delivery skip, "
        "sluice mapping skip, native job_change.SKIP, sluice transaction abort, "
        "native kafka_transaction_abort, sluice store exclude, native store_change.EXCLUDE, "
        "sluice store set, sluice cluster config set, sluice cluster config unset"
    ),
    "They destroy nothing": (
        "sluice key cancel-deletion, native key_change.CANCEL_DELETION, kms CancelKeyDeletion, "
        "native store_change.CANCEL_HAND_OVER, native direct_trim, native restore, "
        "logs PutLogGroupDeletionProtection"
    ),
    "Their own tests need more than this cluster": (
        "sluice cluster restore, native store_restore, sluice cluster recover, "
        "native cluster_recover, sluice store take-over, native store_change.TAKE_OVER, "
        "sluice store hand-over, native store_change.HAND_OVER, sluice delivery resync, "
        "sluice query resync"
    ),
    "They keep the meaning that AWS or Kafka gives them": (
        "kinesis DecreaseStreamRetentionPeriod, kinesis DeleteChannel, "
        "kinesis DeleteResourcePolicy, kinesis DeregisterStreamConsumer, "
        "kinesis RemoveTagsFromStream, kms DeleteAlias, kms DeleteImportedKeyMaterial, "
        "kms ScheduleKeyDeletion, firehose DeleteDeliveryStream, lambda DeleteAlias, "
        "lambda DeleteEventSourceMapping, lambda DeleteFunction, "
        "lambda DeleteFunctionConcurrency, lambda DeleteLayerVersion, lambda RemovePermission, "
        "analytics DeleteApplication, analytics DeleteApplicationCloudWatchLoggingOption, "
        "analytics DeleteApplicationInputProcessingConfiguration, "
        "analytics DeleteApplicationOutput, analytics DeleteApplicationReferenceDataSource, "
        "dynamodb DeleteItem, dynamodb DeleteTable, iam DeletePolicy, iam DeletePolicyVersion, "
        "iam DeleteRole, iam DeleteRolePermissionsBoundary, iam DeleteRolePolicy, "
        "iam DeleteOpenIDConnectProvider, iam RemoveClientIDFromOpenIDConnectProvider, "
        "logs DeleteLogGroup, logs DeleteLogStream, logs DeleteRetentionPolicy, "
        "kafka DeleteAcls, kafka DeleteGroups, kafka OffsetDelete"
    ),
}
