"""Creates the resources that requests are aimed at, and plants the markers in them."""

import base64
import contextlib
import hashlib
import io
import json
import time
import zipfile

import web_identity
import wire
from common import ACCOUNT, REGION, SetupError, await_setup

ROLE = f"arn:aws:iam::{ACCOUNT}:role/none"
AWS_POLICY = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
TRUSTED = {
    "AWS": ACCOUNT,
    "Service": [f"{name}.amazonaws.com" for name in ("firehose", "kinesisanalytics", "lambda")],
}
TRUST = json.dumps({"Statement": {"Effect": "Allow", "Action": "sts:*", "Principal": TRUSTED}})
BUCKET = {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::bucket"}
SHARD = "shardId-000000000000"
VICTIM_RECORDS = 4321  # this end offset identifies the victim's shard in a response
TABLE_KEY = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
}
SCHEMA = {
    "RecordFormat": {
        "RecordFormatType": "JSON",
        "MappingParameters": {"JSONMappingParameters": {"RecordRowPath": "$"}},
    },
    "RecordColumns": [{"Name": "v", "Mapping": "$.v", "SqlType": "VARCHAR(64)"}],
}
ARN_FORMS = {
    "stream": ("kinesis", "stream/"),
    "channel": ("kinesis", "channel/"),
    "application": ("sluice", "application/"),
    "group": ("sluice", "kafka-group/"),
    "transaction": ("sluice", "kafka-transaction/"),
    "connection": ("sluice", "connection/"),
    "key": ("kms", "key/"),
    "alias": ("kms", ""),
    "user": ("iam", "user/"),
    "role": ("iam", "role/"),
    "provider": ("iam", "oidc-provider/"),
    "policy": ("iam", "policy/"),
    "delivery": ("firehose", "deliverystream/"),
    "function": ("lambda", "function:"),
    "layer": ("lambda", "layer:"),
    "mapping": ("lambda", "event-source-mapping:"),
    "query": ("kinesisanalytics", "application/"),
    "table": ("dynamodb", "table/"),
    "log": ("logs", "log-group:"),
}
RESOURCES = []


def b64(data):
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def resource(create):
    """Makes a property that creates the resource on first use, or borrows the parent's."""
    name = create.__name__
    RESOURCES.append(name)

    def get(self):
        if self.parent and name not in self.fresh:
            return getattr(self.parent, name)
        if name not in self.created:
            self.created[name] = create(self)
        return self.created[name]

    return property(get)


class Tenant:
    """One resource of each kind. A property is the resource's name unless it specifies otherwise.

    The last word of a property's name is its kind in ARN_FORMS.
    """

    def __init__(self, world, name, account=ACCOUNT, parent=None, fresh=()):
        self.world, self.name, self.account = world, name, account
        self.parent, self.fresh = parent, fresh
        self.created, self.ids = {}, parent.ids if parent else {}
        self.producers = parent.producers if parent else {}  # by transactional id
        self.new = f"{name}-new"  # a name that no resource has
        self.epoch = 1  # of the fenced producer

    def derive(self, fresh=""):
        """Returns a tenant with its own copy of the named resources, which a request may ruin."""
        name = f"{self.name}{next(self.world.serial)}"
        return Tenant(self.world, name, self.account, self, fresh.split())

    def choose_new_name(self):
        """Replaces `new`, so that a resource that one violation created causes no second one."""
        self.new = f"target{next(self.world.serial)}"

    def create_all(self):
        for name in RESOURCES:
            getattr(self, name)

    # ---- helpers for requests ----

    def marker(self, kind):
        return self.world.markers.get((self.parent or self).name, kind)

    def unique(self):
        return f"u{next(self.world.serial)}"

    def call(self, front, operation, /, **request):
        """Sends a request that has to succeed, as an administrator of the tenant's account."""
        user = None if self.account == ACCOUNT else self.world.users["outsider"]
        return self.world.must(front, operation, request, user)

    def native(self, label, /, **message):
        return self.call("native", label, account=self.account, **message)

    def arn(self, what):
        """Returns the ARN of a property, or of `new` as a resource of a kind: "new_stream"."""
        kind = what.split("_")[-1]
        if what.startswith("firehose."):  # the connection that comes with a delivery
            name = getattr(self, what.removeprefix("firehose."))
            return f"arn:aws:sluice:{REGION}:{self.account}:connection/firehose.{name}"
        if what.startswith("channel."):  # the delivery that implements a channel
            name = getattr(self, what.removeprefix("channel."))
            return f"arn:aws:firehose:{REGION}:{self.account}:deliverystream/channel.{name}"
        if what.startswith("state."):  # the application of a job
            noun = what.removeprefix("state.")
            name = f"{noun}:{getattr(self, noun)}"
            return f"arn:aws:sluice:{REGION}:{self.account}:application/{name}"
        if kind == "streams":  # all log streams of a log group
            return self.arn("new_log" if what == "new_streams" else "log") + ":*"
        if kind == "consumer":
            return f"{self.arn('stream')}/consumer/{self.consumer['name']}:{self.consumer['s']}"
        name = self.new if what.startswith("new_") else getattr(self, what)
        service, prefix = ARN_FORMS[kind]
        prefix = "alias/" if what == "new_alias" else prefix
        prefix += self.world.endpoint.url.split("//")[1] + "/" if kind == "provider" else ""
        region = "" if service == "iam" else REGION
        return f"arn:aws:{service}:{region}:{self.account}:{prefix}{name}"

    def stream_id(self, name):
        if name not in self.ids:
            self.ids[name] = self.native("stream_describe", name=name)["stream"]["id"]
        return self.ids[name]

    def shard(self, name=None):
        """Returns the fields that address shard 0 of a stream, by default of `stream`."""
        name = name or self.stream
        return {"stream": name, "stream_id": self.stream_id(name), "shard": 0}

    def create_transactional_id(self, name: str) -> str:
        # An open transaction must outlast the test, because its expiry would look like a violation.
        request = {"transactional_id": name, "transaction_timeout_ms": 86400000}
        self.producers[name] = self.call("kafka", "InitProducerId", **request)["producer_id"]
        return name

    def producer_id(self) -> int:
        return self.producers[self.transaction]

    def compacted_copy(self) -> dict:
        return self.shard(f">compact:{self.stream_id(self.compacted_stream)}")

    def log_shard(self, mark: str) -> dict:
        return self.shard(f"{mark}logs:{hashlib.md5(self.log.encode()).hexdigest()}")

    def group(self):
        return self.shard(f"@{self.application}")

    def lease(self):
        return {"stream_id": self.stream_id(self.stream), "shard": 0}

    def fence(self, epoch):
        source = {"source_id": self.stream_id(self.stream), "run": 1, "epoch": epoch}
        application = {"application_id": self.group()["stream_id"]}
        return self.shard(self.output_stream) | source | application

    def tags(self):
        return [{"key": "planted", "value": self.marker("tag")}]

    def aws_tags(self):
        return [{"Key": "planted", "Value": self.marker("tag")}]

    def document(self, action, arn=None, marker="policy"):
        """Returns a policy with a marker. For an ARN it is a resource policy for a third user."""
        statement = {"Sid": self.marker(marker), "Effect": "Allow", "Action": action}
        statement["Resource"] = arn or "*"
        if arn:
            statement["Principal"] = {"AWS": f"arn:aws:iam::{self.account}:user/third"}
        return json.dumps({"Version": "2012-10-17", "Statement": [statement]})

    def key_policy(self, action):
        """Returns a key's policy for a third user, with AWS's default statement."""
        policy = json.loads(self.document(action, "*"))
        root = {"Effect": "Allow", "Action": "kms:*", "Resource": "*"}
        policy["Statement"].append(root | {"Principal": {"AWS": self.account}})
        return json.dumps(policy)

    def record(self):
        return json.dumps({"v": self.marker("record")})

    def archive(self):
        out = io.BytesIO()
        with zipfile.ZipFile(out, "w") as archive:
            archive.writestr("app.py", f"# {self.marker('code')}\n")
        return out.getvalue()

    def sql(self):
        return (
            'CREATE OR REPLACE STREAM "OUT" (v VARCHAR(64));\n'
            'CREATE OR REPLACE PUMP "P" AS INSERT INTO "OUT" SELECT STREAM v FROM "IN_001" '
            f"WHERE v = '{self.marker('sql')}';"
        )

    def function_path(self, connection):
        """Returns the path of a connection's URL. Webhooks have their secret there."""
        return f"/{connection}/{self.marker('address')}"

    def filter(self):
        return json.dumps({"data": {"v": [self.marker("settings")]}})

    def job(self, kind, name=None):
        """Returns the JobInfo of a job, by default of the tenant's job of that kind."""
        name = name or getattr(self, kind.lower())
        return self.native("job_list", kind=kind, name=name)["jobs"][0]

    def change_job(self, change, kind, name=None, **job):
        job |= {"kind": kind, "name": name or getattr(self, kind.lower())}
        return self.native("job_change", change=change, job=job)

    def await_job(self, kind, name):
        await_setup(f"{kind} {name}", lambda: self.job(kind, name).get("ready"))
        return name

    def change_key(self, kind, key=None, **fields):
        return self.native("key_change", kind=kind, key=key or self.key, **fields)

    def boxed_material(self):
        recipient = bytes.fromhex(self.native("key_list")["import_key"])
        return wire.box_close(recipient, "import", self.marker("key material").encode()).hex()

    # ---- inputs of AWS's create operations ----

    def delivery_input(self, name, **more):
        endpoint = {"Url": f"{self.world.endpoint.url}/{self.name}-delivery"}
        attribute = {"AttributeName": "a", "AttributeValue": self.marker("settings")}
        destination = {
            "EndpointConfiguration": endpoint | {"AccessKey": self.marker("endpoint key")},
            "RequestConfiguration": {"CommonAttributes": [attribute]},
            "S3Configuration": BUCKET,
        }
        destination |= more
        return {"DeliveryStreamName": name, "HttpEndpointDestinationConfiguration": destination}

    def channel_input(self, name: str) -> dict:
        records = {"RecordConfiguration": {"RecordFormatType": "JSON"}}
        storage = {"BucketARN": BUCKET["BucketARN"], "ExpectedBucketOwner": self.account}
        storage |= {"CompressionType": "NONE", "OutputKeyTemplate": self.marker("settings")}
        return {
            "ChannelName": name,
            "ServiceExecutionRoleARN": ROLE,
            "StreamConfigurationList": [{"StreamARN": self.arn("stream")} | records],
            "S3DestinationConfiguration": {"StorageConfiguration": storage},
        }

    def function_input(self, name):
        return {
            "FunctionName": name,
            "Runtime": "python3.12",
            "Handler": "app.handler",
            "Role": ROLE,
            "Description": self.marker("description"),
            "Code": {"ZipFile": b64(self.archive())},
            "Environment": {"Variables": {"SECRET": self.marker("environment")}},
        }

    def mapping_input(self, stream="stream"):
        return {
            "FunctionName": self.function,
            "EventSourceArn": self.arn(stream),
            "StartingPosition": "LATEST",
            "Enabled": False,
            "FilterCriteria": {"Filters": [{"Pattern": self.filter()}]},
        }

    def query_source(self, prefix="IN"):
        source = {"ResourceARN": self.arn("stream"), "RoleARN": ROLE}
        return {"NamePrefix": prefix, "KinesisStreamsInput": source, "InputSchema": SCHEMA}

    def query_output(self, name="OUT"):
        return {
            "Name": name,
            "KinesisStreamsOutput": {"ResourceARN": self.arn("output_stream"), "RoleARN": ROLE},
            "DestinationSchema": {"RecordFormatType": "JSON"},
        }

    def query_input(self, name):
        return {
            "ApplicationName": name,
            "ApplicationCode": self.sql(),
            "Inputs": [self.query_source()],
            "Outputs": [self.query_output()],
            "CloudWatchLoggingOptions": [{"LogStreamARN": "arn:aws:logs:x", "RoleARN": ROLE}],
        }

    def reference_input(self, table):
        source = {"BucketARN": BUCKET["BucketARN"], "FileKey": "o", "ReferenceRoleARN": ROLE}
        fields = {"TableName": table, "S3ReferenceDataSource": source, "ReferenceSchema": SCHEMA}
        return {"ReferenceDataSource": fields}

    # ---- streams and applications ----

    def create_stream(self, name, shards=1, **more):
        reply = self.native("stream_create", name=name, shards=shards, **more)
        self.ids[name] = reply["stream"]["id"]
        return self.await_active(name)

    def await_active(self, name):
        def is_active():
            return self.native("stream_describe", name=name)["stream"].get("status") == "ACTIVE"

        await_setup(f"stream {name}", is_active)
        return name

    @resource
    def stream(self):
        name = self.create_stream(self.name, tags=self.tags())
        arn = f"arn:aws:kinesis:{REGION}:{self.account}:stream/{name}"
        self.native("resource_change", stream=name, policy=self.document("kinesis:GetRecords", arn))
        if not self.parent:
            columns = [{"name": "v", "type": "VARCHAR"}]
            columns += [{"name": self.marker("columns"), "type": "VARCHAR"}]
            self.native("stream_update", name=name, columns={"columns": columns})
            count = VICTIM_RECORDS if self is self.world.victim else 1
            records = [self.record().encode()] + [b"{}"] * (count - 2)
            batch = wire.batch(self.ids[name], records)
            self.call("native", "put", **self.shard(name), payload=batch)
            # The node compresses this record, so that the search inside batches is exercised.
            data = json.dumps({"v": self.marker("record"), "w": self.marker("record") * 40})
            self.call("kinesis", "PutRecord", StreamName=name, PartitionKey="k", Data=b64(data))
        return name

    @resource
    def output_stream(self):
        """Has two shards, for merges and for listings with a NextToken."""
        return self.create_stream(f"{self.name}-output", 2, tags=self.tags())

    @resource
    def kafka_group(self) -> str:
        """Has an offset in `stream`, and no members."""
        offset = {"committed_offset": 1, "committed_metadata": self.marker("offset")}
        topic = {"name": self.stream, "partitions": [offset]}
        self.call("kafka", "OffsetCommit", group_id=self.name, topics=[topic])
        return self.name

    @resource
    def transaction(self) -> str:
        """Is a transactional id in epoch 0, without an open transaction."""
        return self.create_transactional_id(self.name)

    @resource
    def migrating_stream(self) -> str:
        return self.create_stream(f"{self.name}-migrating", by_partition=True, migration="source")

    @resource
    def delayed_stream(self) -> str:
        return self.create_stream(f"{self.name}-delayed")

    @resource
    def open_transaction(self) -> str:
        """Has a record in `delayed_stream`."""
        name = self.create_transactional_id(f"{self.name}-open")
        data = [{"records": wire.kafka_batch(self.producers[name])}]
        request = {"topic_data": [{"name": self.delayed_stream, "partition_data": data}]}
        self.call("kafka", "Produce", transactional_id=name, acks=-1, timeout_ms=60000, **request)
        return name

    @resource
    def compacted_stream(self) -> str:
        """Has a compacted copy, but is no longer compacted, so the copy can be trimmed."""
        name = self.create_stream(f"{self.name}-compacted", topic={"cleanup": "COMPACT"})
        copy = f">compact:{self.ids[name]}"

        def exists() -> str | None:
            with contextlib.suppress(SetupError):
                return self.stream_id(copy)

        await_setup(f"stream {copy}", exists)
        self.await_active(copy)
        self.native("stream_update", name=name, topic={"cleanup": "DELETE"})
        return self.await_active(name)

    @resource
    def listed_stream(self):
        """Has two consumers, for listings with a NextToken."""
        name = self.create_stream(f"{self.name}-listed")
        for consumer in f"{self.name}-a", f"{self.name}-b":
            self.native("consumer_register", stream=name, name=consumer)
        return name

    @resource
    def consumer(self):
        """Returns the ConsumerInfo, with the creation time of its ARN as `s`."""
        fields = {"stream": self.stream, "name": self.name, "tags": self.tags()}
        info = self.native("consumer_register", **fields)["consumer"]
        info["s"] = info["created_ms"] // 1000
        arn = f"{self.arn('stream')}/consumer/{self.name}:{info['s']}"
        policy = self.document("kinesis:SubscribeToShard", arn)
        self.native("resource_change", stream=self.stream, consumer=self.name, policy=policy)
        return info

    @resource
    def application(self):
        """Has an item, and a lease with a checkpoint whose note is a marker."""
        name = f"{self.name}-application"
        group = self.shard(self.create_stream(f"@{name}"))
        write = {"key": b"planted".hex(), "value": self.marker("item").encode().hex(), "any": True}
        self.call("native", "items", **group, writes=[write])
        sync = group | {"worker": "planted", "streams": [self.stream], "lease_ms": 600000}
        reply = {}

        def has_lease():
            reply.update(self.call("native", "application_sync", **sync, run=reply.get("run", 0)))
            return reply.get("leases")

        lease = await_setup("a lease", has_lease)[0]
        note = {"offset": 1, "note": self.marker("checkpoint").encode().hex()}
        one = {"id": self.lease(), "counter": lease["counter"], "checkpoint": note}
        fields = {"worker": "planted", "run": reply["run"], "checkpoints": [one]}
        self.call("native", "application_checkpoint", **group, **fields)
        return name

    @resource
    def table(self):
        name = f"{self.name}-table"
        self.call("dynamodb", "CreateTable", TableName=name, **TABLE_KEY)
        item = {"id": {"S": "planted"}, "owner": {"S": "o"}, "v": {"S": self.marker("row")}}
        self.call("dynamodb", "PutItem", TableName=name, Item=item)
        return name

    @resource
    def log(self) -> str:
        """Is a log group whose log stream `planted` has an event."""
        group = {"logGroupName": self.name}
        event = {"timestamp": int(time.time() * 1000), "message": self.marker("log event")}
        self.call("logs", "CreateLogGroup", **group, tags={"planted": self.marker("tag")})
        self.call("logs", "CreateLogStream", **group, logStreamName="planted")
        self.call("logs", "PutLogEvents", **group, logStreamName="planted", logEvents=[event])
        return self.name

    # ---- keys, users and connections ----

    def create_key(self, **more):
        fields = {"description": self.name, "tags": self.tags(), **more}
        policy = self.key_policy("kms:Encrypt")
        digits = self.native("key_change", kind="CREATE", policy=policy, **fields)["key"]["id"]
        return "-".join([digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]])

    @resource
    def key(self):
        return self.create_key()

    @resource
    def external_key(self):
        key = self.create_key(external=True)

        def import_material():
            try:
                return self.change_key("IMPORT", key, material=self.boxed_material())
            except SetupError as error:
                # Shortly after another key's material is dropped, the import key changes.
                if "current import key" not in str(error):
                    raise
                return None

        await_setup("the import of key material", import_material)
        return key

    @resource
    def alias(self):
        self.change_key("ALIAS_CREATE", alias=f"alias/{self.name}")
        return f"alias/{self.name}"

    @resource
    def ciphertext(self):
        request = {"KeyId": self.key, "Plaintext": b64(self.marker("plaintext"))}
        return self.call("kms", "Encrypt", **request)["CiphertextBlob"]

    @resource
    def user(self):
        self.native("access_change", kind="USER_CREATE", user=self.name)
        return self.name

    @resource
    def access_key(self):
        key = self.native("access_change", kind="KEY_CREATE", user=self.user)["key"]
        self.world.markers.register("cluster", "access key secret", key["secret"])
        return key["id"]

    @resource
    def policy(self):
        document = self.document("kinesis:DescribeLimits", marker="user policy")
        self.native("access_change", kind="POLICY_SET", policy=self.name, document=document)
        return self.name

    def iam(self, operation: str, **fields: object) -> None:
        self.native("iam_change", operation=operation, **fields)

    @resource
    def versioned_policy(self) -> str:
        name = f"{self.name}-versions"
        document = self.document("kinesis:DescribeLimits", marker="user policy")
        self.iam("CreatePolicy", policy=name, document=document, tags=self.tags())
        self.iam("CreatePolicyVersion", policy=name, document=document)
        return name

    @resource
    def role(self) -> str:
        trust = TRUST.replace(ACCOUNT, self.account)
        self.iam("CreateRole", role=self.name, document=trust, tags=self.tags())
        return self.name

    @resource
    def provider(self) -> str:
        """Returns the path of its URL. Only the cluster's account can register it."""
        secret = {"key": "client_secret", "value": self.marker("client secret")}
        self.world.native(
            "iam_change",
            operation="CreateOpenIDConnectProvider",
            account=self.account,
            provider=f"{self.world.endpoint.url}/{self.name}",
            client_ids=["planted"],
            settings=[web_identity.KEYS, secret],
            tags=self.tags(),
        )
        return self.name

    @resource
    def subject_user(self) -> str:
        return f"{self.world.endpoint.url.split('//')[1]}/{self.provider}#leaver"

    @resource
    def full_role(self) -> str:
        name = f"{self.name}-full"
        document = self.document("kinesis:DescribeLimits", marker="user policy")
        self.iam("CreateRole", role=name, document=TRUST, tags=self.tags(), boundary=AWS_POLICY)
        self.iam("PutRolePolicy", role=name, policy="planted", document=document)
        self.iam("AttachRolePolicy", role=name, policy=AWS_POLICY)
        return name

    @resource
    def bound_function(self) -> str:
        name = f"{self.name}-bound"
        settings = {"Runtime": "provided.al2023", "Handler": "x", "Role": self.arn("role")}
        code = {"ZipFile": b64(self.archive())}
        self.call("lambda", "CreateFunction", FunctionName=name, Code=code, **settings)
        return name

    @resource
    def connection(self):
        self.world.endpoint.results[self.function_path(self.name)] = self.marker("result")
        secret = self.marker("connection secret")
        return self.world.create_connection(
            self.name, "HTTP", self.function_path(self.name), secret, self.account
        )

    @resource
    def registry_connection(self):
        name = f"{self.name}-registry"
        self.world.endpoint.results[f"/{name}"] = self.marker("schema")
        secret = self.marker("connection secret")
        return self.world.create_connection(
            name, "REGISTRY", f"/{name}", secret, self.account, user="u"
        )

    @resource
    def catalog_connection(self):
        name, secret = f"{self.name}-catalog", self.marker("connection secret")
        return self.world.create_connection(name, "ICEBERG", f"/{name}", secret, self.account)

    @resource
    def store_connection(self):
        name, secret = f"{self.name}-store", self.marker("connection secret")
        return self.world.create_connection(name, "S3", "", secret, self.account, user="u")

    @resource
    def avro_stream(self):
        name = self.create_stream(f"{self.name}-avro")
        formats = {"values": "REGISTRY", "connection": self.registry_connection}
        self.native("stream_update", name=name, formats=formats)
        batch = wire.batch(self.ids[name], [b"\0\0\0\0\1"])
        self.call("native", "put", **self.shard(name), payload=batch)
        return name

    # ---- jobs: all but `http_function` are paused, so that their state is constant ----

    @resource
    def http_function(self):
        name, settings = f"{self.name}-http", {"connection": self.connection, "timeout_ms": 60000}
        self.change_job("CREATE", "FUNCTION", name, function=settings)
        return self.await_job("FUNCTION", name)

    @resource
    def function(self):
        tags = {"planted": self.marker("tag")}
        self.call("lambda", "CreateFunction", **self.function_input(self.name), Tags=tags)
        self.change_job("PAUSE", "FUNCTION", self.name)
        return self.await_job("FUNCTION", self.name)

    @resource
    def published_function(self):
        name = f"{self.name}-published"
        grant = {"StatementId": "s3", "Action": "*", "Principal": "s3.amazonaws.com"}
        self.call("lambda", "CreateFunction", **self.function_input(name), Publish=True)
        self.call(
            "lambda", "CreateAlias", FunctionName=name, Name="live", FunctionVersion="$LATEST"
        )
        self.call("lambda", "AddPermission", FunctionName=name, **grant)
        self.change_job("PAUSE", "FUNCTION", name)
        return self.await_job("FUNCTION", name)

    @resource
    def version_function(self):
        return f"{self.published_function}:1"

    @resource
    def layer(self):
        content = {"ZipFile": b64(self.archive())}
        self.call("lambda", "PublishLayerVersion", LayerName=self.name, Content=content)
        return self.await_job("LAYER", self.name)

    @resource
    def version_layer(self):
        return f"{self.layer}:1"

    def create_delivery(self, name):
        request = self.delivery_input(name) | {"Tags": self.aws_tags()}
        self.call("firehose", "CreateDeliveryStream", **request)
        self.change_job("PAUSE", "DELIVERY", name)
        return self.await_job("DELIVERY", name)

    @resource
    def delivery(self):
        """Takes direct puts. It has a record and a line in its log."""
        name = self.create_delivery(self.name)
        if not self.parent:
            direct, now = self.shard(f">{name}"), int(time.time() * 1000)
            batch = wire.batch(direct["stream_id"], [self.record().encode()])
            self.call("native", "put", **direct, payload=batch)
            if self.account != ACCOUNT:  # writing to a job's log needs sluice:RunJobs
                return name
            line = wire.encode("JobLine", {"time_ms": now, "text": self.marker("log")})
            write = {"key": (b"j/l/" + now.to_bytes(8, "big")).hex(), "value": line.hex()}
            self.call("native", "items", **self.shard(f"@delivery:{name}"), writes=[write])
        return name

    @resource
    def splunk_delivery(self) -> str:
        """Has a token, which the permission to describe it must not reveal."""
        name = f"{self.name}-splunk"
        splunk = {"HECEndpoint": self.world.endpoint.url, "HECEndpointType": "Raw"}
        splunk |= {"HECToken": self.marker("endpoint key"), "S3Configuration": BUCKET}
        request = {"DeliveryStreamName": name, "SplunkDestinationConfiguration": splunk}
        self.call("firehose", "CreateDeliveryStream", **request)
        self.change_job("PAUSE", "DELIVERY", name)
        return self.await_job("DELIVERY", name)

    @resource
    def channel(self) -> str:
        tags = {"planted": self.marker("tag")}
        self.call("kinesis", "CreateChannel", **self.channel_input(self.name), Tags=tags)
        self.change_job("PAUSE", "DELIVERY", f"channel.{self.name}")
        self.await_job("DELIVERY", f"channel.{self.name}")
        return self.name

    @resource
    def long_delivery(self):
        """Has a name that is too long for the name of its connection."""
        return self.create_delivery(self.name.ljust(64, "x"))

    @resource
    def mapping(self):
        request = self.mapping_input() | {"Tags": {"planted": self.marker("tag")}}
        name = self.call("lambda", "CreateEventSourceMapping", **request)["UUID"]
        return self.await_job("MAPPING", name)

    @resource
    def query(self):
        request = self.query_input(self.name) | {"Tags": self.aws_tags()}
        self.call("analytics", "CreateApplication", **request)
        return self.await_job("QUERY", self.name)

    @resource
    def joining_query(self):
        """Has a reference table with the id 2.1."""
        name = f"{self.name}-joining"
        self.call("analytics", "CreateApplication", **self.query_input(name))
        version = {"ApplicationName": name, "CurrentApplicationVersionId": 1}
        request = version | self.reference_input("planted")
        self.call("analytics", "AddApplicationReferenceDataSource", **request)
        return self.await_job("QUERY", name)
