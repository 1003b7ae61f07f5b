"""Checks that a second account can use all of its own resources, and nothing of the cluster."""

import dataclasses
import functools
import re

from common import DENIED, INVALID, OK
from entry import Entry, allow

EVERYTHING_FOREIGN = "foreign *"  # as an owner: all kinds of markers of that tenant
CLUSTER_WIDE = {
    f"sluice:{name}"
    for name in (
        *("Backup", "ChangeNode", "ChangeSettings", "GetAuditLog", "GetClusterStatus"),
        *("GetMetrics", "Rebalance", "RenewKeys", "Restore", "RunJobs", "TransferShard"),
        *("ChangeQuotas", "RecoverCluster", "UpdateStreamLimits"),
    )
}


def run_entry(checker, entry, needs):
    """Sends the request as the second account's administrator, about that account's resources."""
    world = checker.world
    outsider = world.users["outsider"]
    changes_provider = re.search(r"iam:(?!Get|List)\w+OpenIDConnect", entry.needs)
    on_endpoint = entry.name.endswith("TACH endpoint")  # private endpoints are the cluster's
    if changes_provider or on_endpoint or any(set(n.actions) <= CLUSTER_WIDE for n in needs):
        request = entry.build(world.victim if entry.operation == "restore" else world.foreign)
        expected = INVALID if on_endpoint else DENIED
        checker.cell(entry, "second account", outsider, request, {expected})
        return
    tenant = world.foreign.derive(entry.fresh)
    if "name" in getattr(entry.verdict, "keywords", {}):  # a list must have the account's resource
        needs[0].arn(tenant)  # creates it
        verdict = functools.partial(entry.verdict, name=world.foreign.name)
        entry = dataclasses.replace(entry, verdict=verdict)
    if entry.prepare:
        entry.prepare(tenant)
    request = entry.build(tenant)
    world.grant([])  # waits until every node has the resources
    column = "control in the second account"
    response = checker.cell(entry, column, outsider, request, {entry.control}, [EVERYTHING_FOREIGN])
    if entry.cleanup and response.outcome == OK:
        entry.cleanup(tenant, response.body)


def run_connections(checker):
    """Checks the connections that use a worker's directories or credentials."""
    world = checker.world

    def store(role, expected, name, address, change="CREATE", **more):
        account = more.pop("account", world.users[role].account)
        fields = {"name": f"scratch-{name}", "kind": "FILES", "address": address} | more
        request = {"change": change, "account": account, "connection": fields}
        entry = Entry("native", f"connection_change {change} {address}", "", None)
        column = "control" if expected == OK else "changer"
        checker.cell(entry, column, world.users[role], request, {expected})

    own = allow("sluice:*", "arn:aws:sluice:*:*:connection/scratch-b*")
    world.grant([own])
    store("everything", OK, "a", "teams/a")
    store("everything", OK, "a2", "teams/a/2")
    store("holder", OK, "b", "teams/ab")
    for address in "teams/a", "teams/a/x", "teams", "Teams/A":
        store("holder", DENIED, "b2", address)
        store("holder", DENIED, "b", address, "UPDATE")
    for address in "teams/ab/../a", "teams//a", "./teams/a", "teams/a/", "/teams/a", ".", "":
        store("holder", INVALID, "b2", address)
    store("everything", DENIED, "c", "teams/ab/c")  # the holder could replace its files
    store("outsider", OK, "a", "teams/a")  # below another account's directory
    world.grant([own, allow("sluice:UseConnection", "*")])
    store("holder", OK, "b2", "teams/a")
    world.grant([own])
    store("holder", OK, "b2", "teams/a", "UPDATE")  # an existing connection keeps its path

    url, worker = world.endpoint.url, {"kind": "S3", "auth": "worker"}
    store("outsider", DENIED, "lake", url, **worker)
    store("outsider", DENIED, "a", url, "UPDATE", **worker)
    store("everything", OK, "lake", url, account=world.foreign.account, **worker)
    store("outsider", DENIED, "lake", f"{url}/other", "UPDATE", **worker)
