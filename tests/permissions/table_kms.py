"""Lists the operations of KMS."""

import base64
import functools

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding
from entry import Entry
from tenant import b64

kms = functools.partial(Entry, "kms")
WRAPPING = {"WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
DATA_KEY = {"KeySpec": "AES_256"}


def on_key(name, fields=None, key="key", **options):
    def build(t):
        return {"KeyId": t.arn(key), **(fields(t) if callable(fields) else fields or {})}

    return kms(name, f"kms:{name.split()[0]} {key}", build, **options)


def on_account(name, fields=None):
    return kms(name, f"kms:{name} *", lambda t: fields or {}, own_account=True)


@functools.cache
def wrapped_material(t):
    parameters = t.call("kms", "GetParametersForImport", KeyId=t.external_key, **WRAPPING)
    key = serialization.load_der_public_key(base64.b64decode(parameters["PublicKey"]))
    scheme = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
    return {
        "ImportToken": parameters["ImportToken"],
        "EncryptedKeyMaterial": b64(key.encrypt(t.marker("key material").encode(), scheme)),
        "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE",
    }


def reencrypt(source, destination):
    return {
        "CiphertextBlob": source.ciphertext,
        "DestinationKeyId": destination.arn("external_key"),
    }


ENTRIES = [
    kms(
        "CreateKey",
        "kms:CreateKey *;kms:TagResource *",
        lambda t: {"Description": t.new, "Tags": [{"TagKey": "a", "TagValue": "b"}]},
        own_account=True,
    ),
    on_account("ListKeys"),
    on_account("ListAliases"),
    on_account("GenerateRandom", {"NumberOfBytes": 8}),
    on_key("DescribeKey"),
    on_key("EnableKey"),
    on_key("DisableKey", fresh="key"),
    on_key("ScheduleKeyDeletion", fresh="key"),
    on_key("CancelKeyDeletion", fresh="key", prepare=lambda t: t.change_key("SCHEDULE_DELETION")),
    on_key("EnableKeyRotation"),
    on_key("DisableKeyRotation"),
    on_key("GetKeyRotationStatus"),
    on_key("ListKeyRotations"),
    on_key("RotateKeyOnDemand"),
    on_key("UpdateKeyDescription", lambda t: {"Description": t.new}),
    on_key("TagResource", lambda t: {"Tags": [{"TagKey": "changed", "TagValue": t.unique()}]}),
    on_key("UntagResource", {"TagKeys": ["changed"]}),
    on_key("ListResourceTags", shows="tag"),
    on_key("GetKeyPolicy", {"PolicyName": "default"}, shows="policy"),
    on_key("PutKeyPolicy", lambda t: {"Policy": t.key_policy("kms:Decrypt")}),
    on_key("ListKeyPolicies"),
    on_key("Encrypt", lambda t: {"Plaintext": b64(t.marker("plaintext"))}),
    kms(
        "Encrypt by-alias",
        "kms:Encrypt key",
        lambda t: {"KeyId": t.arn("alias"), "Plaintext": b64("text")},
    ),
    on_key("GenerateDataKey", DATA_KEY),
    on_key("GenerateDataKeyWithoutPlaintext", DATA_KEY),
    kms(
        "Decrypt",
        "kms:Decrypt key",
        lambda t: {"CiphertextBlob": t.ciphertext},
        "plaintext",
        mixed=lambda names, ids: {"KeyId": names.arn("key"), "CiphertextBlob": ids.ciphertext},
    ),
    kms(
        "ReEncrypt",
        "kms:ReEncryptFrom key;kms:ReEncryptTo external_key",
        lambda t: reencrypt(t, t),
        mixed=lambda names, ids: reencrypt(ids, names) | {"SourceKeyId": names.arn("key")},
    ),
    on_key("GetParametersForImport", WRAPPING, "external_key"),
    on_key("ImportKeyMaterial", wrapped_material, "external_key"),
    on_key("DeleteImportedKeyMaterial", key="external_key", fresh="external_key"),
    kms(
        "CreateAlias",
        "kms:CreateAlias new_alias;kms:CreateAlias key",
        lambda t: {"AliasName": f"alias/{t.new}", "TargetKeyId": t.arn("key")},
    ),
    kms(
        "UpdateAlias",
        "kms:UpdateAlias alias;kms:UpdateAlias key;kms:UpdateAlias external_key",
        lambda t: {"AliasName": t.alias, "TargetKeyId": t.arn("external_key")},
        fresh="alias",
    ),
    kms(
        "DeleteAlias",
        "kms:DeleteAlias alias;kms:DeleteAlias key",
        lambda t: {"AliasName": t.alias},
        fresh="alias",
    ),
]
