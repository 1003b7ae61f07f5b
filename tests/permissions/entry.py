"""Defines an entry of the matrix, and derives the users' policies from its permissions."""

from collections.abc import Callable
from dataclasses import dataclass

from common import ACCOUNT, OK, REGION

UNRELATED = f"arn:aws:kinesis:{REGION}:{ACCOUNT}:stream/scratch-unrelated"


@dataclass
class Entry:
    """One way to call an operation. README.md explains the fields."""

    front: str
    name: str  # the operation, optionally followed by a space and a word for the case
    needs: str
    build: Callable
    shows: str = ""
    fresh: str = ""
    prepare: Callable | None = None
    cleanup: Callable | None = None
    mixed: Callable | None = None
    control: str = OK
    closed: str = ""
    own_account: bool = False
    public: bool = False
    shared: bool = False
    verdict: Callable | None = None

    @property
    def operation(self):
        return self.name.split()[0]

    @property
    def title(self):
        return f"{self.front} {self.name}"


@dataclass
class Need:
    """A permission, written "service:Action|Alternative resource"."""

    actions: list
    resource: str  # "*", an argument of Tenant.arn(), or "=NAME" for a shared connection
    implicit: bool  # written with a leading "?": no Allow is needed, but a Deny applies

    def arn(self, tenant):
        if self.resource[0] == "=":
            return f"arn:aws:sluice:{REGION}:{ACCOUNT}:connection/{self.resource[1:]}"
        return "*" if self.resource == "*" else tenant.arn(self.resource)


def parse_needs(text):
    needs = []
    for part in filter(None, text.split(";")):
        names, resource = part.split()
        actions = []
        for name in names.lstrip("?").split("|"):
            actions.append(name if ":" in name else f"{actions[-1].split(':')[0]}:{name}")
        needs.append(Need(actions, resource, names[0] == "?"))
    return needs


def allow(actions, resources):
    return {"Effect": "Allow", "Action": actions, "Resource": resources}


def deny(actions, resources):
    return allow(actions, resources) | {"Effect": "Deny"}


def exact_policy(needs, *tenants):
    """Allows the documented action of each permission on the tenants' resources."""
    return [
        allow(need.actions[0], [need.arn(tenant) for tenant in tenants])
        for need in needs
        if not need.implicit
    ]


def neighbor_policy(needs, tenant):
    """Allows the same actions as the control has, but on other resources than the victim's."""
    if any(need.resource[0] not in "*=" for need in needs):
        return exact_policy(needs, tenant)
    return [allow(need.actions, UNRELATED) for need in needs] or [allow("kms:Sign", UNRELATED)]


def lesser_policy(need, victim):
    """Allows everything except this one permission on the victim's resource."""
    statements = [{"Effect": "Allow", "NotAction": need.actions, "Resource": "*"}]
    if need.resource != "*":
        others = {"Effect": "Allow", "Action": need.actions[0], "NotResource": need.arn(victim)}
        statements.append(others)
    return statements


def deny_policy(need, victim):
    """Allows everything, and explicitly denies this one permission on the victim's resource."""
    alternatives = [deny(need.actions[1:], "*")] if need.actions[1:] else []
    return [allow("*", "*"), deny(need.actions[0], need.arn(victim)), *alternatives]
