"""KMS on the same port: Debian's boto3 against the nodes in turn, from CreateKey to an imported key; what it does not know yet by raw requests; and streams that are encrypted by a key."""
import base64
import datetime
import itertools
import os
import subprocess
import tempfile

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from checks import check, equal, until
from fixture import account, active, create, drop, read
from harness import matches, run, soon
from wire import call, endpoints, good, region

config = Config(retries={"total_max_attempts": 3, "mode": "standard"}, connect_timeout=5, read_timeout=30)
clients = [boto3.client("kms", endpoint_url=e, region_name=region, config=config) for e in endpoints]
streams = [boto3.client("kinesis", endpoint_url=e, region_name=region, config=config) for e in endpoints]
turn = itertools.count()
UUID = r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}"
NONE = "1234abcd-12ab-34cd-56ef-1234567890ab"


def k():
    return clients[next(turn) % len(clients)]


def kms(operation, input=None, **how):
    """A raw request: for what this boto3 does not know."""
    return call(operation, input, service="kms", **how)


def refused(what, name, f, words=None, **input):
    try:
        answer = f(**input)
        check(what, False, "it was done: %s" % answer)
    except ClientError as e:
        equal(what, e.response["Error"]["Code"], name)
        if words:
            matches(what + ": words", e.response["Error"]["Message"], words)


def arn(key):
    return "arn:aws:kms:%s:%s:key/%s" % (region, account, key)


def make(**how):
    return k().create_key(**how)["KeyMetadata"]["KeyId"]


def keys():
    made = k().create_key(Description="orders", Tags=[{"TagKey": "team", "TagValue": "a b"}])["KeyMetadata"]
    matches("an id", made["KeyId"], "^%s$" % UUID)
    key = made["KeyId"]
    equal("its ARN", made["Arn"], arn(key))
    check("made now", abs((datetime.datetime.now(datetime.timezone.utc) - made["CreationDate"]).total_seconds()) < 60, made["CreationDate"])
    wanted = {"AWSAccountId": account, "Enabled": True, "Description": "orders", "KeyUsage": "ENCRYPT_DECRYPT", "KeyState": "Enabled", "Origin": "AWS_KMS", "KeyManager": "CUSTOMER",
              "CustomerMasterKeySpec": "SYMMETRIC_DEFAULT", "KeySpec": "SYMMETRIC_DEFAULT", "EncryptionAlgorithms": ["SYMMETRIC_DEFAULT"], "MultiRegion": False}
    equal("metadata as AWS has it", {n: v for n, v in made.items() if n not in ("KeyId", "Arn", "CreationDate")}, wanted)
    for c in clients:
        for name in (key, arn(key)):
            equal("DescribeKey by %s" % name, c.describe_key(KeyId=name)["KeyMetadata"], made)
    more = [make() for _ in range(3)]
    until(5, lambda: all(len({key, *more} & {e["KeyId"] for e in c.list_keys(Limit=1000)["Keys"]}) == 4 for c in clients))  # each page may come from another node
    listed = [e for page in k().get_paginator("list_keys").paginate(PaginationConfig={"PageSize": 2}) for e in page["Keys"]]
    check("ListKeys in pages", {key, *more} <= {e["KeyId"] for e in listed} and len({e["KeyId"] for e in listed}) == len(listed), listed)
    check("with ARNs", all(e["KeyArn"] == arn(e["KeyId"]) for e in listed))
    k().update_key_description(KeyId=key, Description="other")
    soon("UpdateKeyDescription", lambda: k().describe_key(KeyId=key)["KeyMetadata"]["Description"], "other")

    k().disable_key(KeyId=key)
    blob = k().encrypt(KeyId=more[0], Plaintext=b"x")["CiphertextBlob"]
    until(5, lambda: all(c.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == "Disabled" for c in clients))
    refused("a disabled key", "DisabledException", k().encrypt, "^%s is disabled\\.$" % arn(key), KeyId=key, Plaintext=b"x")
    k().enable_key(KeyId=key)
    equal("enabled again, at once everywhere", [len(c.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]) > 16 for c in clients], [True] * len(clients))

    answer = k().schedule_key_deletion(KeyId=more[0], PendingWindowInDays=7)
    equal("ScheduleKeyDeletion", (answer["KeyId"], answer["KeyState"], answer["PendingWindowInDays"]), (arn(more[0]), "PendingDeletion", 7))
    days = (answer["DeletionDate"] - datetime.datetime.now(datetime.timezone.utc)).total_seconds() / 86400
    check("in seven days", 6.9 < days < 7.1, answer["DeletionDate"])
    until(5, lambda: all(c.describe_key(KeyId=more[0])["KeyMetadata"]["KeyState"] == "PendingDeletion" for c in clients))
    refused("it does not decrypt", "KMSInvalidStateException", k().decrypt, "^%s is pending deletion\\.$" % arn(more[0]), CiphertextBlob=blob)
    refused("nor is it changed", "KMSInvalidStateException", k().enable_key, KeyId=more[0])
    equal("CancelKeyDeletion", k().cancel_key_deletion(KeyId=more[0])["KeyId"], arn(more[0]))
    refused("once", "KMSInvalidStateException", k().cancel_key_deletion, KeyId=more[0])
    soon("it is disabled then", lambda: k().describe_key(KeyId=more[0])["KeyMetadata"]["KeyState"], "Disabled")
    k().enable_key(KeyId=more[0])
    equal("and what it encrypted opens", k().decrypt(CiphertextBlob=blob)["Plaintext"], b"x")


def aliases():
    key, other = make(), make()
    k().create_alias(AliasName="alias/app/orders", TargetKeyId=key)
    equal("a key by its alias, at once everywhere", [c.describe_key(KeyId="alias/app/orders")["KeyMetadata"]["KeyId"] for c in clients], [key] * len(clients))
    of_alias = "arn:aws:kms:%s:%s:alias/app/orders" % (region, account)
    equal("by the alias' ARN", k().encrypt(KeyId=of_alias, Plaintext=b"x")["KeyId"], arn(key))
    refused("twice", "AlreadyExistsException", k().create_alias, "^An alias with the name %s already exists$" % of_alias, AliasName="alias/app/orders", TargetKeyId=other)
    k().update_alias(AliasName="alias/app/orders", TargetKeyId=other)
    soon("UpdateAlias", lambda: k().describe_key(KeyId="alias/app/orders")["KeyMetadata"]["KeyId"], other)
    for n in range(4):
        k().create_alias(AliasName="alias/many-%d" % n, TargetKeyId=key)
    until(5, lambda: all(len(c.list_aliases(KeyId=key)["Aliases"]) == 4 for c in clients))
    listed = [a for page in k().get_paginator("list_aliases").paginate(PaginationConfig={"PageSize": 2}) for a in page["Aliases"]]
    names = [a["AliasName"] for a in listed]
    check("ListAliases in pages", len(set(names)) == len(names) and {"alias/app/orders", "alias/many-0", "alias/many-3", "alias/aws/kinesis"} <= set(names), names)
    equal("those of a key", [a["AliasName"] for a in k().list_aliases(KeyId=key)["Aliases"]], ["alias/many-%d" % n for n in range(4)])
    refused("those of an unknown key", "NotFoundException", k().list_aliases, KeyId=NONE)
    refused("those of nonsense", "NotFoundException", k().list_aliases, "^Invalid keyId 'nope'$", KeyId="nope")
    refused("an alias that ends at a NUL", "NotFoundException", k().describe_key, KeyId="alias/many-0\0x")
    equal("where one points", next(a["TargetKeyId"] for a in listed if a["AliasName"] == "alias/app/orders"), other)
    k().delete_alias(AliasName="alias/app/orders")
    until(5, lambda: all("alias/app/orders" not in [a["AliasName"] for a in c.list_aliases()["Aliases"]] for c in clients))
    refused("a deleted alias", "NotFoundException", k().describe_key, "^Alias %s is not found\\.$" % of_alias, KeyId="alias/app/orders")
    refused("deleted twice", "NotFoundException", k().delete_alias, AliasName="alias/app/orders")
    refused("no prefix", "ValidationException", k().create_alias, "^Alias must start with the prefix", AliasName="orders", TargetKeyId=key)
    refused("a reserved one", "NotAuthorizedException", k().create_alias, AliasName="alias/aws/mine", TargetKeyId=key)
    refused("a colon", "InvalidAliasNameException", k().create_alias, AliasName="alias/a:b", TargetKeyId=key)


def crypt():
    key, other = make(), make()
    context = {"purpose": "test", "a": "b", "ü": ""}
    everything = bytes(range(256)) * 16
    for c in clients:
        answer = c.encrypt(KeyId=key, Plaintext=everything, EncryptionContext=context)
        equal("Encrypt tells the key's ARN", (answer["KeyId"], answer["EncryptionAlgorithm"]), (arn(key), "SYMMETRIC_DEFAULT"))
        answer = k().decrypt(CiphertextBlob=answer["CiphertextBlob"], EncryptionContext=dict(reversed(context.items())))
        check("Decrypt, at another node, 4096 bytes", answer["Plaintext"] == everything and answer["KeyId"] == arn(key), answer["KeyId"])
    blob = k().encrypt(KeyId=key, Plaintext=b"secret", EncryptionContext=context)["CiphertextBlob"]
    check("never the same twice", blob != k().encrypt(KeyId=key, Plaintext=b"secret", EncryptionContext=context)["CiphertextBlob"])
    refused("without its context", "InvalidCiphertextException", k().decrypt, CiphertextBlob=blob)
    refused("with another", "InvalidCiphertextException", k().decrypt, CiphertextBlob=blob, EncryptionContext={**context, "a": "c"})
    refused("changed", "InvalidCiphertextException", k().decrypt, CiphertextBlob=blob[:-1] + bytes([blob[-1] ^ 1]), EncryptionContext=context)
    refused("no ciphertext", "InvalidCiphertextException", k().decrypt, CiphertextBlob=b"nonsense")
    refused("of a key that is not there", "AccessDeniedException", k().decrypt, "^The ciphertext refers to a customer master key that does not exist", CiphertextBlob=blob[:1] + b"1" * 16 + blob[17:])
    refused("another key is named", "IncorrectKeyException", k().decrypt, CiphertextBlob=blob, EncryptionContext=context, KeyId=other)
    equal("its own is", k().decrypt(CiphertextBlob=blob, EncryptionContext=context, KeyId=key)["Plaintext"], b"secret")
    again = k().re_encrypt(CiphertextBlob=blob, SourceEncryptionContext=context, DestinationKeyId=other)
    equal("ReEncrypt", (again["SourceKeyId"], again["KeyId"]), (arn(key), arn(other)))
    equal("by the other key, without context", k().decrypt(CiphertextBlob=again["CiphertextBlob"], KeyId=other)["Plaintext"], b"secret")

    for how, size in (({"KeySpec": "AES_256"}, 32), ({"KeySpec": "AES_128"}, 16), ({"NumberOfBytes": 1024}, 1024)):
        answer = k().generate_data_key(KeyId=key, EncryptionContext=context, **how)
        equal("GenerateDataKey %s" % how, (len(answer["Plaintext"]), answer["KeyId"]), (size, arn(key)))
        check("which decrypts", k().decrypt(CiphertextBlob=answer["CiphertextBlob"], EncryptionContext=context)["Plaintext"] == answer["Plaintext"])
    answer = k().generate_data_key_without_plaintext(KeyId=key, KeySpec="AES_256")
    check("GenerateDataKeyWithoutPlaintext", "Plaintext" not in answer and len(k().decrypt(CiphertextBlob=answer["CiphertextBlob"])["Plaintext"]) == 32, answer.keys())
    first, second = (k().generate_random(NumberOfBytes=64)["Plaintext"] for _ in range(2))
    check("GenerateRandom", len(first) == 64 and first != second)
    refused("both sizes", "ValidationException", k().generate_data_key, "^Please specify either number of bytes or key spec\\.$", KeyId=key, KeySpec="AES_256", NumberOfBytes=32)
    refused("no size", "ValidationException", k().generate_data_key, KeyId=key)
    refused("another algorithm", "InvalidKeyUsageException", k().encrypt, KeyId=key, Plaintext=b"x", EncryptionAlgorithm="RSAES_OAEP_SHA_256")
    equal("DryRun", kms("Encrypt", {"KeyId": key, "Plaintext": b"x", "DryRun": True}).type, "DryRunOperationException")


def rotation():
    key = make()
    equal("not by itself at first", k().get_key_rotation_status(KeyId=key)["KeyRotationEnabled"], False)
    old = k().encrypt(KeyId=key, Plaintext=b"before")["CiphertextBlob"]
    equal("EnableKeyRotation", kms("EnableKeyRotation", {"KeyId": key, "RotationPeriodInDays": 90}).status, 200)
    soon("its period", lambda: {n: v for n, v in kms("GetKeyRotationStatus", {"KeyId": key}).value.items() if n != "NextRotationDate"}, {"KeyId": key, "KeyRotationEnabled": True, "RotationPeriodInDays": 90})
    equal("RotateKeyOnDemand", kms("RotateKeyOnDemand", {"KeyId": key}).value, {"KeyId": key})
    new = k().encrypt(KeyId=key, Plaintext=b"after")["CiphertextBlob"]
    equal("old and new open everywhere", [[c.decrypt(CiphertextBlob=b)["Plaintext"] for b in (old, new)] for c in clients], [[b"before", b"after"]] * len(clients))
    soon("ListKeyRotations", lambda: [r["KeyId"] for r in kms("ListKeyRotations", {"KeyId": key}).value["Rotations"]], [key])
    equal("with the first material", [r["KeyMaterialState"] for r in kms("ListKeyRotations", {"KeyId": key, "IncludeKeyMaterial": "ALL_KEY_MATERIAL"}).value["Rotations"]], ["NON_CURRENT", "CURRENT"])
    k().disable_key_rotation(KeyId=key)
    soon("DisableKeyRotation", lambda: kms("GetKeyRotationStatus", {"KeyId": key}).value, {"KeyId": key, "KeyRotationEnabled": False})


def imported():
    key = make(Origin="EXTERNAL")
    about = k().describe_key(KeyId=key)["KeyMetadata"]
    equal("a key without material", (about["Origin"], about["KeyState"], about["Enabled"]), ("EXTERNAL", "PendingImport", False))
    refused("it does not encrypt", "KMSInvalidStateException", k().encrypt, "^%s is pending import\\.$" % arn(key), KeyId=key, Plaintext=b"x")

    def wrapped(material, algorithm="RSAES_OAEP_SHA_256"):
        """(import token, material encrypted as AWS's documentation has it)"""
        p = kms("GetParametersForImport", {"KeyId": key, "WrappingAlgorithm": algorithm, "WrappingKeySpec": "RSA_2048"}).value
        with tempfile.TemporaryDirectory() as folder:
            path = os.path.join(folder, "public")
            with open(path, "wb") as f:
                f.write(base64.b64decode(p["PublicKey"]))
            hash = "sha256" if algorithm.endswith("256") else "sha1"
            done = subprocess.run(["openssl", "pkeyutl", "-encrypt", "-pubin", "-keyform", "DER", "-inkey", path, "-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:" + hash,
                                   "-pkeyopt", "rsa_mgf1_md:" + hash], input=material, stdout=subprocess.PIPE, check=True)
        return base64.b64decode(p["ImportToken"]), done.stdout

    material = bytes(range(32))
    token, sealed = wrapped(material)
    refused("no date", "ValidationException", k().import_key_material, "^A validTo date must be set", KeyId=key, ImportToken=token, EncryptedKeyMaterial=sealed)
    refused("another token", "InvalidImportTokenException", k().import_key_material, KeyId=key, ImportToken=token[:-1] + b"x", EncryptedKeyMaterial=sealed, ExpirationModel="KEY_MATERIAL_DOES_NOT_EXPIRE")
    refused("other bytes", "InvalidCiphertextException", k().import_key_material, KeyId=key, ImportToken=token, EncryptedKeyMaterial=sealed[::-1], ExpirationModel="KEY_MATERIAL_DOES_NOT_EXPIRE")
    k().import_key_material(KeyId=key, ImportToken=token, EncryptedKeyMaterial=sealed, ExpirationModel="KEY_MATERIAL_DOES_NOT_EXPIRE")
    soon("enabled", lambda: k().describe_key(KeyId=key)["KeyMetadata"].get("ExpirationModel"), "KEY_MATERIAL_DOES_NOT_EXPIRE")
    blob = k().encrypt(KeyId=key, Plaintext=b"by my own")["CiphertextBlob"]
    k().delete_imported_key_material(KeyId=key)
    until(5, lambda: all(c.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == "PendingImport" for c in clients))
    refused("without its material nothing opens", "KMSInvalidStateException", k().decrypt, CiphertextBlob=blob)
    token, sealed = wrapped(b"z" * 32, "RSAES_OAEP_SHA_1")
    refused("other material", "IncorrectKeyMaterialException", k().import_key_material, KeyId=key, ImportToken=token, EncryptedKeyMaterial=sealed, ExpirationModel="KEY_MATERIAL_DOES_NOT_EXPIRE")
    token, sealed = wrapped(material, "RSAES_OAEP_SHA_1")
    until_then = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=1)
    k().import_key_material(KeyId=key, ImportToken=token, EncryptedKeyMaterial=sealed, ValidTo=until_then)
    equal("the same material opens it again", k().decrypt(CiphertextBlob=blob)["Plaintext"], b"by my own")
    until(5, lambda: all(c.describe_key(KeyId=key)["KeyMetadata"].get("ExpirationModel") == "KEY_MATERIAL_EXPIRES" for c in clients)) # each node hears of it in a moment
    about = k().describe_key(KeyId=key)["KeyMetadata"]
    equal("until a day", (about["ExpirationModel"], abs((about["ValidTo"] - until_then).total_seconds()) < 2), ("KEY_MATERIAL_EXPIRES", True))
    refused("such a key is not rotated", "UnsupportedOperationException", k().enable_key_rotation, "origin is EXTERNAL which is not valid for this operation", KeyId=key)
    refused("others are not imported", "UnsupportedOperationException", k().delete_imported_key_material, "origin is AWS_KMS which is not valid for this operation", KeyId=make())


def tags_and_policies():
    key = make(Tags=[{"TagKey": "b", "TagValue": "2"}, {"TagKey": "a", "TagValue": ""}])
    k().tag_resource(KeyId=key, Tags=[{"TagKey": "c", "TagValue": "3"}, {"TagKey": "b", "TagValue": "4"}])
    k().untag_resource(KeyId=key, TagKeys=["a"])
    soon("tags", lambda: k().list_resource_tags(KeyId=key)["Tags"], [{"TagKey": "b", "TagValue": "4"}, {"TagKey": "c", "TagValue": "3"}])
    page = k().list_resource_tags(KeyId=key, Limit=1)
    equal("in pages", (page["Truncated"], k().list_resource_tags(KeyId=key, Marker=page["NextMarker"])["Tags"]), (True, [{"TagKey": "c", "TagValue": "3"}]))
    refused("a tag twice", "TagException", k().tag_resource, "^Duplicate tag keys$", KeyId=key, Tags=[{"TagKey": "x", "TagValue": "1"}, {"TagKey": "x", "TagValue": "2"}])
    refused("a reserved tag", "TagException", k().tag_resource, "^Tags beginning with aws: are reserved$", KeyId=key, Tags=[{"TagKey": "aws:x", "TagValue": "1"}])
    refused("too many", "TagException", k().tag_resource, "^Too many tags$", KeyId=key, Tags=[{"TagKey": "t%d" % n, "TagValue": ""} for n in range(51)])
    matches("a usual policy", k().get_key_policy(KeyId=key, PolicyName="default")["Policy"], "arn:aws:iam::%s:root" % account)
    policy = '{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"%s"},"Action":"kms:*","Resource":"*"}}' % account
    k().put_key_policy(KeyId=key, PolicyName="default", Policy=policy)
    soon("another one", lambda: k().get_key_policy(KeyId=key, PolicyName="default")["Policy"], policy)
    equal("their names", k().list_key_policies(KeyId=key)["PolicyNames"], ["default"])
    refused("no JSON", "MalformedPolicyDocumentException", k().put_key_policy, KeyId=key, PolicyName="default", Policy="{")


def own():
    """The cluster's key is in each account, and nobody changes or uses it but streams."""
    about = k().describe_key(KeyId="alias/aws/kinesis")["KeyMetadata"]
    equal("alias/aws/kinesis", (about["KeyManager"], about["KeyState"], about["AWSAccountId"]), ("AWS", "Enabled", account))
    check("it is listed", about["KeyId"] in [e["KeyId"] for page in k().get_paginator("list_keys").paginate() for e in page["Keys"]])
    for name, input in (("disable_key", {}), ("schedule_key_deletion", {}), ("encrypt", {"Plaintext": b"x"}), ("generate_data_key", {"KeySpec": "AES_256"}), ("update_key_description", {"Description": ""})):
        refused("%s of it" % name, "AccessDeniedException", getattr(k(), name), "is not authorized to perform: kms:", KeyId="alias/aws/kinesis", **input)


def errors():
    refused("no such key", "NotFoundException", k().describe_key, "^Key '%s' does not exist$" % arn(NONE), KeyId=NONE)
    refused("by ARN", "NotFoundException", k().encrypt, "^Key '%s' does not exist$" % arn(NONE), KeyId=arn(NONE), Plaintext=b"x")
    refused("no id", "NotFoundException", k().disable_key, "^Invalid keyId 'foo'$", KeyId="foo")
    refused("another region", "NotFoundException", k().describe_key, "^Invalid arn eu-north-9$", KeyId=arn(NONE).replace(region, "eu-north-9"))
    refused("another account", "AccessDeniedException", k().describe_key, KeyId=arn(NONE).replace(account, "999999999999"))
    refused("an asymmetric key", "UnsupportedOperationException", k().create_key, KeySpec="RSA_2048", KeyUsage="SIGN_VERIFY")
    refused("a Multi-Region key", "UnsupportedOperationException", k().create_key, MultiRegion=True)
    refused("too soon", "ValidationException", k().schedule_key_deletion, "Member must have value greater than or equal to 7$", KeyId=make(), PendingWindowInDays=3)
    refused("a made-up marker", "InvalidMarkerException", k().list_keys, Marker="xyz")
    refused("what there is not", "UnsupportedOperationException", k().list_grants, "^ListGrants is not supported", KeyId=NONE)
    equal("what nobody knows", kms("ListThings").type, "UnknownOperationException")
    equal("no size of random bytes", kms("GenerateRandom").message, "NumberOfBytes is required.")
    matches("null", kms("DescribeKey").message, "^1 validation error detected: Value null at 'keyId' failed to satisfy constraint: Member must not be null$")


def encrypted_streams():
    """StartStreamEncryption, and what happens to a stream whose key is taken away."""
    key, name = make(), create("kms-stream")

    def s():
        return streams[next(turn) % len(streams)]

    def told():
        d = s().describe_stream(StreamName=name)["StreamDescription"]
        return d["EncryptionType"], d.get("KeyId")

    equal("at first", told(), ("NONE", None))
    before = s().put_record(StreamName=name, Data=b"0", PartitionKey="k")
    check("no encryption type", "EncryptionType" not in before, before)
    s().start_stream_encryption(StreamName=name, EncryptionType="KMS", KeyId=key)
    active(name)
    soon("DescribeStream", told, ("KMS", key))
    soon("DescribeStreamSummary", lambda: s().describe_stream_summary(StreamName=name)["StreamDescriptionSummary"].get("KeyId"), key)
    soon("PutRecord says so", lambda: s().put_record(StreamName=name, Data=b"1", PartitionKey="k").get("EncryptionType"), "KMS")
    equal("PutRecords", s().put_records(StreamName=name, Records=[{"Data": b"2", "PartitionKey": "k"}]).get("EncryptionType"), "KMS")
    found, _ = read(name, wanted=3)
    check("records of before and after are read", found[0]["Data"] == b"0" and found[-1]["Data"] == b"2" and found[-1].get("EncryptionType") == "KMS", found)

    k().disable_key(KeyId=key)
    check("its key disabled, nothing is put", until(20, lambda: call("PutRecord", {"StreamName": name, "Data": b"3", "PartitionKey": "k"}).type == "KMSDisabledException"))
    equal("nor many", call("PutRecords", {"StreamName": name, "Records": [{"Data": b"3", "PartitionKey": "k"}]}).type, "KMSDisabledException")
    at = good("GetShardIterator", {"StreamName": name, "ShardId": "0", "ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "StartingSequenceNumber": before["SequenceNumber"]})["ShardIterator"]
    check("nor read", until(20, lambda: call("GetRecords", {"ShardIterator": at}).type == "KMSDisabledException"))
    k().enable_key(KeyId=key)
    check("enabled again, all goes on", until(20, lambda: call("PutRecord", {"StreamName": name, "Data": b"4", "PartitionKey": "k"}).status == 200))
    found, _ = read(name, wanted=4)
    equal("and nothing is lost", [r["Data"] for r in found][-1], b"4")

    refused("stopped by another key's name", "InvalidArgumentException", s().stop_stream_encryption, StreamName=name, EncryptionType="KMS", KeyId=make())
    s().stop_stream_encryption(StreamName=name, EncryptionType="KMS", KeyId=key)
    active(name)
    soon("StopStreamEncryption", told, ("NONE", None))
    s().start_stream_encryption(StreamName=name, EncryptionType="KMS", KeyId="alias/aws/kinesis")
    active(name)
    soon("by AWS's key, as AWS calls it", told, ("KMS", "alias/aws/kinesis"))
    refused("a key that is not there", "KMSNotFoundException", s().start_stream_encryption, StreamName=name, EncryptionType="KMS", KeyId=NONE)
    refused("another account's", "KMSAccessDeniedException", s().start_stream_encryption, StreamName=name, EncryptionType="KMS", KeyId=arn(NONE).replace(account, "999999999999"))
    k().disable_key(KeyId=key)
    refused("a disabled key", "KMSDisabledException", s().start_stream_encryption, StreamName=name, EncryptionType="KMS", KeyId=key)
    k().schedule_key_deletion(KeyId=key)
    refused("one that is to be deleted", "KMSInvalidStateException", s().start_stream_encryption, StreamName=name, EncryptionType="KMS", KeyId=key)
    check("deleted", drop(name))


if __name__ == "__main__":
    run("kms", keys, aliases, crypt, rotation, imported, tags_and_policies, own, errors, encrypted_streams)
