"""Lists the operations on roles, policies and providers, natively and through IAM and STS."""

import json
import re
from collections.abc import Callable
from typing import Any

from common import DENIED, INVALID, OK
from entry import Entry
from table_native_jobs import USES, action, change, code, create, settings
from tenant import AWS_POLICY, TRUST, Tenant, b64
from web_identity import make_token

Request = dict[str, Any]
DOCUMENT = json.dumps({"Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}})

# Each parameter as fields of IamRequest, and in AWS's form.
PARAMETERS: dict[str, tuple[Request, Request]] = {
    "aws": ({"policy": AWS_POLICY}, {"PolicyArn": AWS_POLICY}),
    "boundary": ({"boundary": AWS_POLICY}, {"PermissionsBoundary": AWS_POLICY}),
    "client": ({"client_ids": ["new"]}, {"ClientID": "new"}),
    "old-client": ({"client_ids": ["planted"]}, {"ClientID": "planted"}),
    "thumbprint": ({"thumbprints": ["0" * 40]}, {"ThumbprintList.member.1": "0" * 40}),
    "description": ({"description": "new"}, {"Description": "new"}),
    "document": ({"document": DOCUMENT}, {"PolicyDocument": DOCUMENT}),
    "first-trust": ({"document": TRUST}, {"AssumeRolePolicyDocument": TRUST}),
    "inline": ({"policy": "planted"}, {"PolicyName": "planted"}),
    "session": ({"session": "matrix"}, {"RoleSessionName": "matrix"}),
    "tag": (
        {"tags": [{"key": "k", "value": "v"}]},
        {"Tags.member.1.Key": "k", "Tags.member.1.Value": "v"},
    ),
    "trust": ({"document": TRUST + " "}, {"PolicyDocument": TRUST + " "}),
    "untag": ({"untag": ["planted"]}, {"TagKeys.member.1": "planted"}),
    "version": ({"version": 2}, {"VersionId": "v2"}),
}
# The operation, the tenant's resource, the parameters, and the markers that the response may have.
OPERATIONS = [
    ("AssumeRole", "role", "session", ""),
    ("AttachRolePolicy", "role", "aws", ""),
    ("CreatePolicy", "new_policy", "document", ""),
    ("CreatePolicy tags", "new_policy", "document tag", ""),
    ("CreatePolicyVersion", "versioned_policy", "document", ""),
    ("CreateRole", "new_role", "first-trust", ""),
    ("CreateRole tags", "new_role", "first-trust tag", ""),
    ("DeletePolicy", "policy", "", ""),
    ("DeletePolicyVersion", "versioned_policy", "version", ""),
    ("DeleteRole", "role", "", ""),
    ("DeleteRolePermissionsBoundary", "full_role", "", ""),
    ("DeleteRolePolicy", "full_role", "inline", ""),
    ("DetachRolePolicy", "full_role", "aws", ""),
    ("GetPolicy", "versioned_policy", "", "tag"),
    ("GetPolicyVersion", "versioned_policy", "version", "user policy"),
    ("GetRole", "full_role", "", "tag"),
    ("GetRolePolicy", "full_role", "inline", "user policy"),
    ("ListAttachedRolePolicies", "full_role", "", ""),
    ("ListEntitiesForPolicy", "versioned_policy", "", ""),
    ("ListInstanceProfilesForRole", "full_role", "", ""),
    ("ListPolicies", "*", "", ""),
    ("ListPolicyTags", "versioned_policy", "", "tag"),
    ("ListPolicyVersions", "versioned_policy", "", ""),
    ("ListRolePolicies", "full_role", "", ""),
    ("ListRoleTags", "full_role", "", "tag"),
    ("ListRoles", "*", "", ""),
    ("PutRolePermissionsBoundary", "role", "boundary", ""),
    ("PutRolePolicy", "full_role", "inline document", ""),
    ("SetDefaultPolicyVersion", "versioned_policy", "version", ""),
    ("TagPolicy", "versioned_policy", "tag", ""),
    ("TagRole", "role", "tag", ""),
    ("UntagPolicy", "versioned_policy", "untag", ""),
    ("UntagRole", "role", "untag", ""),
    ("UpdateAssumeRolePolicy", "role", "trust", ""),
    ("UpdateRole", "role", "description", ""),
    ("UpdateRoleDescription", "role", "description", "tag"),
    ("AddClientIDToOpenIDConnectProvider", "provider", "client", ""),
    ("CreateOpenIDConnectProvider", "new_provider", "", ""),
    ("CreateOpenIDConnectProvider tags", "new_provider", "tag", ""),
    ("DeleteOpenIDConnectProvider", "provider", "", ""),
    ("GetOpenIDConnectProvider", "provider", "", "tag"),
    ("ListOpenIDConnectProviderTags", "provider", "", "tag"),
    ("ListOpenIDConnectProviders", "*", "", ""),
    ("RemoveClientIDFromOpenIDConnectProvider", "provider", "old-client", ""),
    ("TagOpenIDConnectProvider", "provider", "tag", ""),
    ("UntagOpenIDConnectProvider", "provider", "untag", ""),
    ("UpdateOpenIDConnectProviderThumbprint", "provider", "thumbprint", ""),
]


def operation_entries(case: str, resource: str, parameters: str, shows: str) -> tuple[Entry, Entry]:
    """Returns the native entry and the one for the AWS front."""
    operation, kind = case.split(maxsplit=1)[0], resource.rsplit("_", maxsplit=1)[-1]
    front = "sts" if operation == "AssumeRole" else "iam"
    reads, creates = operation.startswith(("Get", "List")), resource.startswith("new_")
    by_arn = front == "sts" or (kind != "role" and not creates)
    title = "OpenIDConnectProvider" if kind == "provider" else kind.title()
    field = "Url" if resource == "new_provider" else title + ("Arn" if by_arn else "Name")
    needs = f"{front}:{operation} {resource}"
    if case != operation:
        needs += f";iam:Tag{title} {resource}"

    def build(t: Tenant, form: int, key: str) -> Request:
        request = {k: v for name in parameters.split() for k, v in PARAMETERS[name][form].items()}
        if resource != "*":
            arn = t.arn(resource)
            request[key] = arn if key.endswith("Arn") else arn.split("/")[-1]
            if key in ("provider", "Url"):
                request[key] = "http://" + arn.split("/", 1)[1]
        return request

    fresh = "" if reads or creates else resource
    return (
        Entry(
            "native",
            f"iam_{'read' if reads else 'change'} {case}",
            needs,
            lambda t: build(t, 0, kind) | {"account": t.account, "operation": operation},
            shows,
            fresh,
        ),
        Entry(
            front,
            case,
            needs,
            lambda t: build(t, 1, field),
            shows,
            fresh,
            own_account=creates or resource == "*",
        ),
    )


def passing(front: str, name: str, needs: str, build: Callable[[Tenant], Request]) -> Entry:
    return Entry(front, f"{name} role", f"{needs};iam:PassRole role", build)


def create_with_role(kind: str) -> Entry:
    return passing(
        "native",
        f"job_change.CREATE.{kind}",
        f"{action(kind, 'CREATE')} new_{kind.lower()}{USES.get(kind, '')}",
        lambda t: create(t, kind, role=t.role, **settings(t, kind)),
    )


def signing_on(front: str, name: str, outcome: str, role: Callable[[Tenant], str]) -> Entry:
    """The outcome depends only on the token, whatever the caller's own permissions are."""

    def build(t: Tenant) -> Request:
        token = make_token(t.world, "neighbor")
        if front != "sts":
            return {"kind": re.split("[. ]", name)[1], "token": token, "role": role(t)}
        return {"RoleArn": role(t), "RoleSessionName": "matrix", "WebIdentityToken": token}

    return Entry(front, name, "", build, control=outcome, public=True, own_account=True)


PAIRS = [operation_entries(*row) for row in OPERATIONS]
NATIVE = [pair[0] for pair in PAIRS] + [
    operation_entries("UpdateOpenIDConnectProvider", "provider", "client", "")[0],
    *(signing_on("native", f"sign_on.{k}", OK, lambda t: "") for k in ("PROVIDERS", "ROLES")),
    signing_on("native", "sign_on.REDEEM", INVALID, lambda t: ""),
    signing_on("native", "sign_on.DEVICE", INVALID, lambda t: ""),
    signing_on("native", "sign_on.ASSUME", OK, lambda t: ""),
    signing_on("native", "sign_on.ASSUME other", DENIED, lambda t: t.arn("role")),
    *map(create_with_role, ["DELIVERY", "FUNCTION", "QUERY"]),
    passing(
        "native",
        "job_change.UPDATE.FUNCTION",
        "lambda:UpdateFunctionConfiguration bound_function",
        lambda t: change(t, "UPDATE", "FUNCTION", t.bound_function, **settings(t, "FUNCTION")),
    ),
    passing(
        "native",
        "job_change.CODE.FUNCTION",
        "lambda:UpdateFunctionCode bound_function",
        lambda t: change(t, "CODE", "FUNCTION", t.bound_function, **code(t)),
    ),
]
ENTRIES = [pair[1] for pair in PAIRS] + [
    signing_on("console", "/api/sign_on ASSUME", OK, lambda t: ""),
    signing_on("console", "/api/sign_on ASSUME other", DENIED, lambda t: t.arn("role")),
    signing_on("sts", "AssumeRoleWithWebIdentity", OK, lambda t: "scratch-web"),
    signing_on("sts", "AssumeRoleWithWebIdentity other", DENIED, lambda t: t.arn("role")),
    passing(
        "lambda",
        "UpdateFunctionCode",
        "lambda:UpdateFunctionCode bound_function",
        lambda t: {"FunctionName": t.arn("bound_function"), "ZipFile": b64(t.archive())},
    ),
]
