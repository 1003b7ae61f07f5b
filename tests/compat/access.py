"""What users may do over the Kinesis endpoint: nothing that no policy allows, whatever there is; narrow policies, explicit denials; other accounts, when both sides agree; a private endpoint's policies."""
import json
import os
import re
import subprocess
import sys

from botocore.credentials import Credentials

import users
from checks import check, equal, until
from fixture import arn, create, iterator
from harness import matches, run, soon
from wire import JSON, TARGETS, call, connect, endpoints, good, region, signed

DENIED = "AccessDeniedException"
ABROAD = "333333333333"
S0 = "shardId-000000000000"


def allow(actions, resources="*", **more):
    return {"Effect": "Allow", "Action": actions, "Resource": resources, **more}


def someone(name, *statements, account="000000000000"):
    """A new user, whom the node knows."""
    keys = Credentials(*users.user(name, *statements, account=account))
    until(10, lambda: call("ListStreams", keys=keys).type != "UnrecognizedClientException")
    return keys


def inputs():
    """For every operation of these services, one that names something of the account; the first of each kind is there, the second is not."""
    stream, gone = "orders", "nothing"
    key, unknown = good("CreateKey", service="kms")["KeyMetadata"]["KeyId"], "12345678-1234-1234-1234-123456789012"
    consumer = good("RegisterStreamConsumer", {"StreamARN": arn(stream), "ConsumerName": "c"})["Consumer"]["ConsumerARN"]
    blob = good("Encrypt", {"KeyId": key, "Plaintext": b"x"}, service="kms")["CiphertextBlob"]
    at = iterator(stream)
    tags, one = {"a": "1"}, {"Data": b"x", "PartitionKey": "k"}
    names = {
        "AddTagsToStream": {"Tags": tags}, "CreateStream": {"ShardCount": 1}, "DecreaseStreamRetentionPeriod": {"RetentionPeriodHours": 24}, "DeleteStream": {}, "DescribeStream": {},
        "DescribeStreamSummary": {}, "DisableEnhancedMonitoring": {"ShardLevelMetrics": ["ALL"]}, "EnableEnhancedMonitoring": {"ShardLevelMetrics": ["ALL"]},
        "GetShardIterator": {"ShardId": S0, "ShardIteratorType": "LATEST"}, "IncreaseStreamRetentionPeriod": {"RetentionPeriodHours": 48}, "ListShards": {}, "ListTagsForStream": {},
        "MergeShards": {"ShardToMerge": S0, "AdjacentShardToMerge": "shardId-000000000001"}, "PutRecord": one, "PutRecords": {"Records": [one]}, "RemoveTagsFromStream": {"TagKeys": ["a"]},
        "SplitShard": {"ShardToSplit": S0, "NewStartingHashKey": "99"}, "StartStreamEncryption": {"EncryptionType": "KMS", "KeyId": key}, "StopStreamEncryption": {"EncryptionType": "KMS", "KeyId": key},
        "UpdateShardCount": {"TargetShardCount": 2, "ScalingType": "UNIFORM_SCALING"},
    }
    arns = {
        "ListStreamConsumers": {}, "RegisterStreamConsumer": {"ConsumerName": "d"}, "UpdateMaxRecordSize": {"MaxRecordSizeInKiB": 2048}, "UpdateStreamMode": {"StreamModeDetails": {"StreamMode": "ON_DEMAND"}},
        "UpdateStreamWarmThroughput": {"WarmThroughputMiBps": 1}, "UpdateStreamRecordDistributionStrategy": {"RecordDistributionStrategy": "USER_PARTITION_KEY"},
    }
    resources = {"DeleteResourcePolicy": {}, "GetResourcePolicy": {}, "ListTagsForResource": {}, "PutResourcePolicy": {"Policy": "{}"}, "TagResource": {"Tags": tags}, "UntagResource": {"TagKeys": ["a"]}}
    consumers = {"DeregisterStreamConsumer": {}, "DescribeStreamConsumer": {}, "SubscribeToShard": {"ShardId": S0, "StartingPosition": {"Type": "LATEST"}}}
    others = {"DescribeAccountSettings": {}, "DescribeLimits": {}, "UpdateAccountSettings": {"MinimumThroughputBillingCommitment": {"Status": "ENABLED"}}, "GetRecords": {"ShardIterator": at}, "ListStreams": {}, "ListChannels": {}, "ListQueues": {}}
    kinesis = {name: [{"StreamName": s, **more} for s in (stream, gone)] for name, more in names.items()}
    kinesis.update({name: [{"StreamARN": arn(s), **more} for s in (stream, gone)] for name, more in arns.items()})
    kinesis.update({name: [{"ResourceARN": a, **more} for a in (arn(stream), arn(gone), consumer)] for name, more in resources.items()})
    kinesis.update({name: [{"ConsumerARN": a, **more} for a in (consumer, consumer.replace("/c:", "/x:"))] for name, more in consumers.items()})
    kinesis.update({name: [more] for name, more in others.items()})
    by_key = ["CancelKeyDeletion", "DeleteImportedKeyMaterial", "DescribeKey", "DisableKey", "DisableKeyRotation", "EnableKey", "EnableKeyRotation", "GetKeyPolicy", "GetKeyRotationStatus", "ListKeyPolicies",
              "ListKeyRotations", "ListResourceTags", "RotateKeyOnDemand", "ScheduleKeyDeletion"]
    more = {
        "Encrypt": {"Plaintext": b"x"}, "GenerateDataKey": {"KeySpec": "AES_256"}, "GenerateDataKeyWithoutPlaintext": {"KeySpec": "AES_256"}, "PutKeyPolicy": {"Policy": "{}"},
        "GetParametersForImport": {"WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}, "ImportKeyMaterial": {"ImportToken": b"x", "EncryptedKeyMaterial": b"x"},
        "TagResource": {"Tags": [{"TagKey": "a", "TagValue": "1"}]}, "UntagResource": {"TagKeys": ["a"]}, "UpdateKeyDescription": {"Description": "x"}, **{name: {} for name in by_key},
    }
    kms = {name: [{"KeyId": k, **m} for k in (key, unknown, "alias/none")] for name, m in more.items()}
    kms.update({"CreateAlias": [{"AliasName": "alias/a", "TargetKeyId": key}], "UpdateAlias": [{"AliasName": "alias/a", "TargetKeyId": key}], "DeleteAlias": [{"AliasName": "alias/a"}], "CreateKey": [{}],
                "Decrypt": [{"CiphertextBlob": blob}], "ReEncrypt": [{"CiphertextBlob": blob, "DestinationKeyId": key}], "GenerateRandom": [{"NumberOfBytes": 8}], "ListAliases": [{}], "ListKeys": [{}]})
    return {"kinesis": kinesis, "kms": kms, "kinesisanalytics": applications()}


def application(name):
    return "arn:aws:kinesisanalytics:us-east-1:000000000000:application/" + name


def applications():
    """The same for Kinesis Data Analytics; none of them is there."""
    to = {"ResourceARN": arn("orders"), "RoleARN": "arn:aws:iam::000000000000:role/r"}
    columns = {"RecordFormat": {"RecordFormatType": "JSON"}, "RecordColumns": [{"Name": "a", "SqlType": "INTEGER"}]}
    change = {
        "AddApplicationCloudWatchLoggingOption": {"CloudWatchLoggingOption": {"LogStreamARN": "arn:x", "RoleARN": to["RoleARN"]}},
        "AddApplicationInput": {"Input": {"NamePrefix": "I", "KinesisStreamsInput": to, "InputSchema": columns}},
        "AddApplicationInputProcessingConfiguration": {"InputId": "1.1", "InputProcessingConfiguration": {"InputLambdaProcessor": to}},
        "AddApplicationOutput": {"Output": {"Name": "O", "KinesisStreamsOutput": to, "DestinationSchema": {"RecordFormatType": "JSON"}}},
        "AddApplicationReferenceDataSource": {"ReferenceDataSource": {"TableName": "t", "ReferenceSchema": columns}},
        "DeleteApplicationCloudWatchLoggingOption": {"CloudWatchLoggingOptionId": "1.1"}, "DeleteApplicationInputProcessingConfiguration": {"InputId": "1.1"},
        "DeleteApplicationOutput": {"OutputId": "1.1"}, "DeleteApplicationReferenceDataSource": {"ReferenceId": "1.1"}, "UpdateApplication": {"ApplicationUpdate": {"ApplicationCodeUpdate": "x"}},
    }
    named = {"CreateApplication": {}, "DeleteApplication": {"CreateTimestamp": 1}, "DescribeApplication": {}, "StartApplication": {"InputConfigurations": []}, "StopApplication": {},
             **{name: {"CurrentApplicationVersionId": 1, **more} for name, more in change.items()}}
    tags = {"ListTagsForResource": {}, "TagResource": {"Tags": [{"Key": "a"}]}, "UntagResource": {"TagKeys": ["a"]}}
    return {"ListApplications": [{}], "DiscoverInputSchema": [to], **{name: [{"ApplicationName": "ticks", **more}] for name, more in named.items()},
            **{name: [{"ResourceARN": application("ticks"), **more}] for name, more in tags.items()}}


def nothing_without_a_right():
    create("orders", 2)
    nobody, before = someone("nobody"), good("ListStreams")["StreamNames"]
    here = os.path.dirname(os.path.abspath(__file__))
    for service, operations in inputs().items():
        folder = service.replace("kinesisanalytics", "analytics")
        with open("%s/../../server/aws/%s/%s_operations.c" % (here, folder, folder)) as f:
            wanted = set(re.findall(r"(?:OPERATION|OF_A_STREAM)\((\w+), ", f.read())) - {"name", "CreateChannel", "DeleteChannel", "DescribeChannel", "UpdateChannel"}
        equal("all operations of %s are tried" % service, sorted(operations), sorted(wanted))
        for operation, tries in operations.items():
            answers = [call(operation, input, keys=nobody, service=service) for input in tries]
            check("%s:%s is denied" % (service, operation), all((a.status, a.type) == (400, DENIED) for a in answers), answers)
            words = "not authorized to perform: %s:" % service
            check("in AWS's words", all(words in (a.message or "") for a in answers), answers)
    equal("nothing was changed", (good("ListStreams")["StreamNames"], good("ListTagsForStream", {"StreamName": "orders"})["Tags"]), (before, []))


def narrow():
    """Each may do his work on his streams, and nothing else."""
    writer = someone("writer", allow(["kinesis:PutRecord*"], arn("orders")))
    reader = someone("reader", allow(["kinesis:Get*", "kinesis:ListShards", "kinesis:DescribeStreamSummary"], arn("ord*")))
    create("other")
    record = {"Data": b"x", "PartitionKey": "k", "ExplicitHashKey": "0"}
    for name, keys, wanted in (("writer", writer, {"PutRecord"}), ("reader", reader, {"GetShardIterator", "GetRecords", "ListShards"})):
        at = iterator("orders")
        tries = {"PutRecord": {"StreamName": "orders", **record}, "GetShardIterator": {"StreamName": "orders", "ShardId": S0, "ShardIteratorType": "LATEST"}, "GetRecords": {"ShardIterator": at},
                 "ListShards": {"StreamARN": arn("orders")}, "DeleteStream": {"StreamName": "orders"}}
        equal("what the %s may do" % name, {o for o, input in tries.items() if call(o, input, keys=keys).status == 200}, wanted)
        equal("on another stream nothing", {call(o, {"StreamName": "other", **record} if o == "PutRecord" else {"StreamName": "other"}, keys=keys).type for o in ("PutRecord", "ListShards")}, {DENIED})
    maker = someone("maker", allow("kinesis:CreateStream"))
    equal("who makes streams does not tag them", (call("CreateStream", {"StreamName": "tagged", "ShardCount": 1, "Tags": {"a": "1"}}, keys=maker).type, call("CreateStream", {"StreamName": "bare", "ShardCount": 1}, keys=maker).status), (DENIED, 200))
    equal("a token is no way around", call("GetRecords", {"ShardIterator": iterator("other")}, keys=reader).type, DENIED)
    token = good("ListShards", {"StreamName": "orders", "MaxResults": 1})["NextToken"]
    equal("nor is another's listing", (call("ListShards", {"NextToken": token}, keys=writer).type, call("ListShards", {"NextToken": token}, keys=reader).status), (DENIED, 200))
    equal("a wrong iterator is told as ever", call("GetRecords", {"ShardIterator": "AAAA"}, keys=reader).type, "InvalidArgumentException")


def of_applications():
    """Whoever runs an application does not change it, and finds no schema of a stream that he may not read."""
    runner = someone("runner", allow(["kinesisanalytics:StartApplication", "kinesisanalytics:DescribeApplication", "kinesisanalytics:DiscoverInputSchema"], [application("ticks*"), "*"]),
                     {"Effect": "Deny", "Action": "*", "Resource": application("other")})
    adder = someone("adder", allow("kinesisanalytics:AddApplication*"))

    def ask(operation, keys=None, name="ticks", **more):
        return call(operation, {"ApplicationName": name, **more} if name else more, keys=keys, service="kinesisanalytics")
    good("CreateApplication", {"ApplicationName": "ticks"}, service="kinesisanalytics")
    equal("he describes it, and no other one", (ask("DescribeApplication", runner).status, ask("DescribeApplication", runner, "other").type), (200, DENIED))
    equal("he does not change it", ask("UpdateApplication", runner, CurrentApplicationVersionId=1, ApplicationUpdate={}).type, DENIED)
    found = ask("DiscoverInputSchema", runner, None, **applications()["DiscoverInputSchema"][0])
    check("nor is a stream read by a detour", found.type == DENIED and "kinesis:GetRecords" in found.message, found)
    answer = ask("AddApplicationOutput", adder, **applications()["AddApplicationOutput"][0])
    check("a change is an update of the query, too", answer.type == DENIED and "kinesisanalytics:UpdateApplication" in answer.message, answer)


def denied():
    """An explicit Deny wins, in his own policies and in the resource's; tags decide."""
    careful = someone("careful", allow("kinesis:*"), {"Effect": "Deny", "Action": "kinesis:Delete*", "Resource": "*"},
                      {"Effect": "Deny", "Action": "kinesis:PutRecord", "Resource": "*", "Condition": {"StringEquals": {"aws:ResourceTag/frozen": "yes"}}})
    answer = call("DeleteStream", {"StreamName": "other"}, keys=careful)
    check("an explicit deny", answer.type == DENIED and "explicit deny in an identity-based policy" in answer.message, answer)
    put = lambda: call("PutRecord", {"StreamName": "other", "Data": b"x", "PartitionKey": "k"}, keys=careful).type
    equal("a stream without the tag", put(), None)
    good("AddTagsToStream", {"StreamName": "other", "Tags": {"frozen": "yes"}})
    equal("with it", put(), DENIED)
    good("RemoveTagsFromStream", {"StreamName": "other", "TagKeys": ["frozen"]})
    statement = {"Effect": "Deny", "Principal": {"AWS": "arn:aws:iam::000000000000:user/careful"}, "Action": "kinesis:PutRecord", "Resource": arn("other")}
    good("PutResourcePolicy", {"ResourceARN": arn("other"), "Policy": json.dumps({"Version": "2012-10-17", "Statement": [statement]})})
    answer = call("PutRecord", {"StreamName": "other", "Data": b"x", "PartitionKey": "k"}, keys=careful)
    check("the stream's own policy", answer.type == DENIED and "resource-based" in answer.message, answer)
    good("DeleteResourcePolicy", {"ResourceARN": arn("other")})
    equal("without it", put(), None)
    check("a policy that cannot be used is refused", call("PutResourcePolicy", {"ResourceARN": arn("other"), "Policy": '{"Statement":[{"Effect":"Perhaps"}]}'}).type == "InvalidArgumentException")


def brought():
    """Conditions on what the request itself brings: its tags, and an encryption context."""
    tagger = someone("tagger", allow(["kinesis:AddTagsToStream", "kinesis:CreateStream"], "*", Condition={
        "StringEquals": {"aws:RequestTag/team": "a"}, "ForAllValues:StringEquals": {"aws:TagKeys": ["team", "cost"]}}))
    tag = lambda **tags: call("AddTagsToStream", {"StreamName": "other", "Tags": tags}, keys=tagger).type
    equal("tags as the policy wants them, and others", (tag(team="a"), tag(team="a", cost="1"), tag(team="b"), tag(team="a", x="1")), (None, None, DENIED, DENIED))
    equal("a new stream with and without", (call("CreateStream", {"StreamName": "of-a", "ShardCount": 1, "Tags": {"team": "a"}}, keys=tagger).type, call("CreateStream", {"StreamName": "of-none", "ShardCount": 1}, keys=tagger).type), (None, DENIED))
    key = good("CreateKey", service="kms")["KeyMetadata"]["KeyId"]
    opener = someone("opener", allow("kms:Decrypt", "*", Condition={"StringEquals": {"kms:EncryptionContext:app": "x"}}))
    answers = []
    for context in ({"app": "x"}, {"app": "y"}, {}):
        blob = good("Encrypt", {"KeyId": key, "Plaintext": b"p", "EncryptionContext": context}, service="kms")["CiphertextBlob"]
        answers.append(call("Decrypt", {"CiphertextBlob": blob, "EncryptionContext": context}, keys=opener, service="kms").type)
    equal("ciphertexts of one application", answers, [None, DENIED, DENIED])


def strict():
    """The setting strict-keys: a stream's key must be allowed, too, by its own policy. The node's region belongs to a partition of its own."""
    create("sealed")
    made = good("CreateKey", service="kms")["KeyMetadata"]
    check("ARNs have the partition of the region", made["Arn"].startswith("arn:aws-cn:kms:cn-north-1:"), made["Arn"])
    good("StartStreamEncryption", {"StreamName": "sealed", "EncryptionType": "KMS", "KeyId": made["KeyId"]})
    until(10, lambda: good("DescribeStreamSummary", {"StreamName": "sealed"})["StreamDescriptionSummary"]["StreamStatus"] == "ACTIVE")
    user = someone("strict", allow("kinesis:*"))
    put = lambda: call("PutRecord", {"StreamName": "sealed", "Data": b"x", "PartitionKey": "k"}, keys=user).type
    get = lambda: call("GetRecords", {"ShardIterator": iterator("sealed")}, keys=user).type
    equal("without the right to the key", (put(), get()), ("KMSAccessDeniedException",) * 2)
    users.policy("strict", allow("kinesis:*"), allow("kms:GenerateDataKey", "*", Condition={"StringEquals": {"kms:ViaService": "kinesis.cn-north-1.amazonaws.com"}}))
    soon("with the right to write by it", put, None)
    equal("which is none to read", get(), "KMSAccessDeniedException")
    policy = lambda who: good("PutKeyPolicy", {"KeyId": made["KeyId"], "BypassPolicyLockoutSafetyCheck": True, "Policy": json.dumps({"Statement": {"Effect": "Allow", "Principal": {"AWS": who}, "Action": "kms:*", "Resource": "*"}})}, service="kms")
    policy("arn:aws-cn:iam::000000000000:user/admin")
    soon("a key whose policy names another user", put, "KMSAccessDeniedException")
    policy("arn:aws-cn:iam::000000000000:user/strict")
    soon("and one that names him", put, None)
    equal("for reading, too", get(), None)


def abroad():
    """Both accounts must agree."""
    guest = someone("guest", allow(["kinesis:*", "kms:*"]), account=ABROAD)
    stranger = someone("stranger", account=ABROAD)
    put = lambda keys: call("PutRecord", {"StreamARN": arn("orders"), "Data": b"from abroad", "PartitionKey": "k", "ExplicitHashKey": "0"}, keys=keys)
    check("his own policies do not suffice", put(guest).type == DENIED and "resource-based" in put(guest).message, put(guest))
    statement = {"Effect": "Allow", "Principal": {"AWS": ABROAD}, "Action": ["kinesis:*"], "Resource": arn("orders")}
    good("PutResourcePolicy", {"ResourceARN": arn("orders"), "Policy": json.dumps({"Version": "2012-10-17", "Statement": [statement]})})
    equal("with the stream's he may write", put(guest).status, 200)
    equal("whom his own account has not let in may not", put(stranger).type, DENIED)
    answer = call("GetShardIterator", {"StreamARN": arn("orders"), "ShardId": S0, "ShardIteratorType": "TRIM_HORIZON"}, keys=guest)
    records = until(10, lambda: call("GetRecords", {"ShardIterator": answer.value["ShardIterator"], "StreamARN": arn("orders")}, keys=guest).value["Records"])
    check("and read", "ZnJvbSBhYnJvYWQ=" in [r["Data"] for r in records], records)
    equal("but not delete", call("DeleteStream", {"StreamARN": arn("orders")}, keys=guest).type, DENIED)
    equal("by its name it is not there", call("DescribeStreamSummary", {"StreamName": "orders"}, keys=guest).type, "ResourceNotFoundException")
    key = good("CreateKey", service="kms")["KeyMetadata"]
    encrypt = lambda: call("Encrypt", {"KeyId": key["Arn"], "Plaintext": b"x"}, keys=guest, service="kms")
    equal("a key of ours", encrypt().type, DENIED)
    statement = {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::%s:root" % ABROAD}, "Action": ["kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*"], "Resource": "*"}
    good("PutKeyPolicy", {"KeyId": key["KeyId"], "BypassPolicyLockoutSafetyCheck": True, "Policy": json.dumps({"Version": "2012-10-17", "Statement": [statement]})}, service="kms")
    answer = encrypt()
    equal("that lets him in", (answer.status, answer.value.get("KeyId")), (200, key["Arn"]))
    blob = answer.value["CiphertextBlob"]
    equal("opens as well", call("Decrypt", {"CiphertextBlob": blob}, keys=guest, service="kms").value.get("Plaintext"), "eA==")
    own = good("CreateKey", keys=guest, service="kms")["KeyMetadata"]
    answer = call("ReEncrypt", {"CiphertextBlob": blob, "DestinationKeyId": own["KeyId"]}, keys=guest, service="kms")
    equal("from our key to his", (answer.value.get("SourceKeyId"), answer.value.get("KeyId")), (key["Arn"], own["Arn"]))
    equal("he cannot delete ours", call("ScheduleKeyDeletion", {"KeyId": key["Arn"]}, keys=guest, service="kms").type, DENIED)


def private():
    """What a private endpoint's policies do not allow is denied there, and there alone."""
    inside = os.environ["COMPAT_PRIVATE"]
    equal("without a policy it is open", call("ListStreams", url=inside).status, 200)
    users.policy("only-orders", allow("kinesis:*", arn("orders")))
    users.cli("policy", "attach", "only-orders", "--private-endpoint", "inside")
    summary = lambda stream, url: call("DescribeStreamSummary", {"StreamName": stream}, url=url).type
    soon("another stream", lambda: summary("other", inside), DENIED)
    equal("the one that it is for, and the other way in", (summary("orders", inside), summary("other", endpoints[0])), (None, None))
    users.cli("policy", "detach", "only-orders", "--private-endpoint", "inside")
    soon("detached", lambda: summary("other", inside), None)
    local = someone("local", allow("kinesis:ListStreams", "*", Condition={"StringEquals": {"aws:SourceVpce": "inside"}}))
    equal("a user of that endpoint alone", (call("ListStreams", url=inside, keys=local).status, call("ListStreams", keys=local).type), (200, DENIED))


def withdrawn():
    """A subscription ends when its right does, within seconds."""
    listener = someone("listener", allow("kinesis:SubscribeToShard", arn("orders") + "/consumer/*"))
    consumer = good("DescribeStreamConsumer", {"StreamARN": arn("orders"), "ConsumerName": "c"})["ConsumerDescription"]["ConsumerARN"]
    body = json.dumps({"ConsumerARN": consumer, "ShardId": S0, "StartingPosition": {"Type": "LATEST"}}).encode()
    path, headers = signed("SubscribeToShard", body, url=endpoints[0], keys=listener)
    connection = connect(endpoints[0], timeout=10)
    connection.request("POST", path, body, headers)
    answer = connection.getresponse()
    equal("it begins", (answer.status, answer.read1(1) != b""), (200, True))
    users.policy("listener", allow("kinesis:SubscribeToShard", arn("none")))
    answer.read()  # to its end, or the connection's time is over
    check("it has ended", answer.isclosed())
    equal("and does not begin again", call("SubscribeToShard", body, keys=listener).type, DENIED)


def command_line():
    key, secret = users.user("cli", allow("kinesis:ListStreams"))
    def aws(*words):
        return subprocess.run(["aws", "--endpoint-url", endpoints[0], "--region", region, "kinesis", *words], capture_output=True, text=True, timeout=200,
                              env={**os.environ, "AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret})
    check("the AWS CLI lists", until(10, lambda: "orders" in aws("list-streams").stdout))
    matches("and is told what it may not", aws("delete-stream", "--stream-name", "orders").stderr, r"\(AccessDeniedException\).*user/cli is not authorized to perform: kinesis:DeleteStream on resource: " + arn("orders"))


if __name__ == "__main__":
    if sys.argv[1:] == ["strict"]:
        run("access strict", strict)
    else:
        run("access", nothing_without_a_right, narrow, of_applications, denied, brought, abroad, private, withdrawn, command_line)
