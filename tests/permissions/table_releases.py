"""Lists the Lambda operations and native requests for versions, aliases, policies and layers."""

from collections.abc import Callable

import source
from common import DENIED, INVALID
from entry import Entry
from table_jobs import lambda_, on_function
from table_native import native
from table_native_jobs import change, code, task
from tenant import Tenant, b64

OWN_FUNCTION = "published_function version_function"
OWN_LAYER = "layer version_layer"
GRANT = {"Action": "lambda:InvokeFunction", "Principal": "s3.amazonaws.com"}


def on_published(name: str, fields: object = None, **options: object) -> Entry:
    return on_function(name, fields, "published_function", **options)


def on_version(name: str, fields: object = None, **options: object) -> Entry:
    return on_function(f"{name} version", fields, "version_function", **options)


def on_layer(name: str, needs: str, build: Callable, **options: object) -> Entry:
    return lambda_(name, f"lambda:{needs}", build, **options)


def first_version(t: Tenant) -> dict:
    return {"LayerName": t.layer, "VersionNumber": "1"}


def foreign_layer(response: object) -> str:
    """The ARN of another account's layer is refused before any lookup."""
    return DENIED if "Layers of other accounts" in str(response.body) else response.outcome


ENTRIES = [
    on_published("PublishVersion", shows="description"),
    on_version("GetFunction", shows="description, environment, code"),
    on_version("DeleteFunction", fresh=OWN_FUNCTION),
    on_published("CreateAlias", lambda t: {"Name": t.unique(), "FunctionVersion": "$LATEST"}),
    on_published("GetAlias", {"Name": "live"}),
    on_published("ListAliases"),
    on_published("UpdateAlias", {"Name": "live", "Description": "changed"}),
    on_published("DeleteAlias", {"Name": "live"}, fresh=OWN_FUNCTION),
    on_published("AddPermission", lambda t: GRANT | {"StatementId": t.unique()}),
    on_version("AddPermission", lambda t: GRANT | {"StatementId": t.unique()}),
    on_published("GetPolicy"),
    on_published("RemovePermission", {"StatementId": "s3"}, fresh=OWN_FUNCTION),
    on_layer(
        "PublishLayerVersion",
        "PublishLayerVersion layer",
        lambda t: {"LayerName": t.arn("layer"), "Content": {"ZipFile": b64(t.archive())}},
        verdict=foreign_layer,
    ),
    on_layer("GetLayerVersion", "GetLayerVersion version_layer", first_version),
    on_layer(
        "GetLayerVersionByArn",
        "GetLayerVersion version_layer",
        lambda t: {"query": {"Arn": t.arn("version_layer")}},
        verdict=foreign_layer,
    ),
    on_layer(
        "DeleteLayerVersion",
        "DeleteLayerVersion version_layer",
        first_version,
        fresh=OWN_LAYER,
        own_account=True,
    ),
    on_layer("ListLayers", "ListLayers *", lambda t: {}, own_account=True),
    on_layer(
        "ListLayerVersions",
        "ListLayerVersions *",
        lambda t: {"LayerName": t.layer},
        own_account=True,
    ),
    lambda_(
        "UpdateFunctionConfiguration layers",
        "lambda:UpdateFunctionConfiguration function;lambda:GetLayerVersion version_layer",
        lambda t: {"FunctionName": t.arn("function"), "Layers": [t.arn("version_layer")]},
        shows="description",
        fresh="function",
    ),
]


def job_change(case: str, needs: str, fields: Callable = lambda t: {}, **options: object) -> Entry:
    what, kind = case.split(".")

    def build(t: Tenant) -> dict:
        name = t.published_function if kind == "FUNCTION" else None
        return change(t, what, kind, name) | fields(t)

    return native(f"job_change.{case}", needs, build, **options)


def function_change(what: str, fields: Callable, **options: object) -> Entry:
    needs = f"lambda:{what.title().replace('_', '')} published_function"
    return job_change(f"{what}.FUNCTION", needs, fields, **options)


def new_permission(t: Tenant) -> dict:
    return {"permission": {"id": t.unique(), "action": "*", "principal": GRANT["Principal"]}}


def name_layer(t: Tenant) -> dict:
    return {"account": t.account, "kind": "LAYER", "name": t.layer}


NATIVE = [
    job_change("PUBLISH.FUNCTION", "lambda:PublishVersion published_function"),
    job_change(
        "DELETE_VERSION.FUNCTION",
        "lambda:DeleteFunction version_function",
        lambda t: {"qualifier": "1"},
        fresh=OWN_FUNCTION,
    ),
    function_change("CREATE_ALIAS", lambda t: {"alias": {"name": t.unique()}}),
    function_change("UPDATE_ALIAS", lambda t: {"alias": {"name": "live"}}),
    function_change("DELETE_ALIAS", lambda t: {"alias": {"name": "live"}}, fresh=OWN_FUNCTION),
    function_change("ADD_PERMISSION", new_permission),
    function_change(
        "REMOVE_PERMISSION", lambda t: {"permission": {"id": "s3"}}, fresh=OWN_FUNCTION
    ),
    job_change("MOVE_CODE.FUNCTION", "sluice:Restore *"),
    job_change("MOVE_CODE.LAYER", "sluice:Restore *"),
    job_change(
        "CREATE.LAYER",
        "lambda:PublishLayerVersion new_layer",
        lambda t: change(t, "CREATE", "LAYER", t.new, layer={}),
    ),
    job_change(
        "PUBLISH.LAYER",
        "lambda:PublishLayerVersion layer",
        lambda t: change(t, "PUBLISH", "LAYER", layer={"versions": [code(t)["function"]]}),
    ),
    job_change(
        "DELETE_VERSION.LAYER",
        "lambda:DeleteLayerVersion version_layer",
        lambda t: {"qualifier": "1"},
        fresh=OWN_LAYER,
    ),
    native(
        "fetch layer",
        "lambda:GetLayerVersion layer",
        lambda t: t.shard(f">layer:{t.layer}"),
        shows="code",
    ),
    native("job_list.LAYER", "lambda:ListLayers *", lambda t: name_layer(t) | {"name": ""}),
    native("job_list.LAYER one", "lambda:ListLayerVersions *", name_layer),
    native("job_status.LAYER", "lambda:ListLayerVersions *", name_layer),
    native("job_task.LAYER", "", lambda t: task(t, "LAYER"), closed=DENIED),
]


def list_invalid_changes() -> list[Entry]:
    """Layers have no other changes, and other kinds of jobs have none of these."""
    changes = source.ENUMS["JobChange.Change"]
    valid = {entry.name for entry in NATIVE}
    return [
        job_change(f"{what}.{kind}", "", closed=INVALID)
        for what, number in changes.items()
        for kind in ("DELIVERY", "MAPPING", "QUERY", "LAYER")
        if (kind == "LAYER" or changes["PUBLISH"] <= number <= changes["MOVE_CODE"])
        and f"job_change.{what}.{kind}" not in valid
    ]


NATIVE += list_invalid_changes()
