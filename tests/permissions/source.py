"""Reads the product's own tables of operations, messages and errors from the source tree."""

import pathlib
import re
from collections import namedtuple

ROOT = pathlib.Path(__file__).resolve().parents[2]

Request = namedtuple("Request", "number message reply sender permission")
Field = namedtuple("Field", "name number type repeated")
Route = namedtuple("Route", "method path query")
KafkaApi = namedtuple("KafkaApi", "key version request response")
KafkaStruct = namedtuple("KafkaStruct", "flexible_from fields")
KafkaField = namedtuple("KafkaField", "name kind is_array is_nullable versions default struct")


def read(path):
    return (ROOT / path).read_text()


def find_all(pattern, text, what):
    """Returns all matches. Fails if there is none, so that a reformatted table is not skipped."""
    found = re.findall(pattern, text, re.DOTALL)
    if not found:
        raise SystemExit(f"cannot find {what} in the source tree: update {__file__}")
    return found


def parse_proto():
    """Returns the messages and enums of sluice.proto by their qualified names."""
    text = re.sub(r"//.*", "", read("proto/sluice.proto"))
    messages, enums, scope = {}, {}, []
    for statement, end in re.findall(r"([^{};]*)([{};])", text):
        words = statement.replace("=", " ").split()
        name = ".".join(scope)
        if end == "{":
            scope.append(words[1])
            (messages if words[0] == "message" else enums)[".".join(scope)] = {}
        elif end == "}":
            scope.pop()
        elif name in enums:
            enums[name][words[0]] = int(words[1])
        elif name in messages and words[0] != "reserved":
            field = Field(words[-2], int(words[-1]), words[-3], words[0] == "repeated")
            messages[name][field.name] = field
    for name, fields in messages.items():
        for field in list(fields.values()):
            nested = f"{name}.{field.type}"
            if nested in messages or nested in enums:
                fields[field.name] = field._replace(type=nested)
    return messages, enums


def parse_requests():
    requests = {}
    for row in find_all(r"\n +X\(([A-Z_]+, \d+, .*?)\)", read("proto/requests.h"), "requests"):
        _, number, label, message, reply, sender, _, permission = re.findall(r"\w+", row)[:8]
        message, reply = (name.title().replace("_", "") for name in (message, reply))
        requests[label] = Request(int(number), message, reply, sender, permission)
    return requests


MESSAGES, ENUMS = parse_proto()
REQUESTS = parse_requests()
ERROR_TABLE = read("proto/error.h").partition("#define SLUICE_REASONS")[0]
ERRORS = {
    int(number): name
    for name, number in find_all(r"X\(([A-Z_]+), (\d+),", ERROR_TABLE, "error codes")
}


def native_operations():
    """Returns each request's label, followed by its variant if a `kind` or `change` selects one."""
    names = []
    for label, request in REQUESTS.items():
        fields = MESSAGES[request.message]
        selector = fields.get("change") or fields.get("kind")
        variants = ENUMS.get(selector.type) if selector else None
        names += [f"{label}.{variant}" for variant in variants] if variants else [label]
    kinds = [kind for kind in ENUMS["JobKind"] if kind != "JOB_NONE"]
    changes = [name for name in names if name.startswith("job_change.")]
    others = [name for name in names if name not in changes]
    return others + [f"{name}.{kind}" for name in changes for kind in kinds]


def console_routes():
    """Returns the routes of the admin port, other than native requests by name."""
    console = read("server/console/console.c")
    calls = find_all(r'\{"(\w+)", \w+_request\}', console, "the console's calls")
    calls += find_all(r'strcmp\(name, "(\w+)"\)', console, "the session call")
    paths = find_all(r'is\(r->path, "(/[^"]+)"\)', read("server/node/admin.c"), "admin routes")
    return [f"/api/{name}" for name in calls] + sorted(set(paths)) + ["/"]


def modeled_operations(service):
    """Returns {operation: whether the product implements it} for a generated AWS model."""
    macro = rf"#define AWS_{service.upper()}_OPERATIONS\(X\)(.*?)\n\n"
    names = re.findall(r"X\((\w+)\)", find_all(macro, read("server/aws/aws_names.h"), service)[0])
    table = read(f"server/aws/aws_{service}_table.c")
    inputs = dict(find_all(r'\{"(\w+)", &aws_\w+, ([&\w]+),', table, service))
    return {name: inputs[name] != "NULL" for name in names}


def aws_operations():
    """Returns {front: {operation: whether the product implements it}}."""
    models = find_all(r"#define AWS_(\w+)_OPERATIONS", read("server/aws/aws_names.h"), "services")
    fronts = {name.lower(): modeled_operations(name.lower()) for name in models}
    tables = "".join(path.read_text() for path in sorted(ROOT.glob("server/aws/*/*_operations.c")))
    for service, name in find_all(r"SERVICE_OPERATION\(\s*(\w+),\s+(\w+),", tables, "services"):
        fronts.setdefault(service, {})[name] = True
    return fronts


def lambda_routes():
    table = read("server/aws/aws_lambda_table.c")
    rows = find_all(r'\{"([A-Z]+)", "(/[^"]*)", "([^"]*)", \d+,', table, "Lambda's routes")
    names = modeled_operations("lambda")
    return {name: Route(*row) for name, row in zip(names, rows, strict=True)}


def kafka_apis() -> dict[str, KafkaApi]:
    row = r'X\(\w+, (\w+), "(\w+)", (\d+), \d+, (\d+)\)'
    rows = find_all(row, read("server/kafka/protocol/messages.h"), "Kafka's requests")
    return {
        title: KafkaApi(int(key), int(version), f"kafka_{name}_request", f"kafka_{name}_response")
        for name, title, key, version in rows
    }


def kafka_field(row: str) -> KafkaField:
    name, kind, is_array, first, last, nullable_from, default, inner = row.split(", ")
    return KafkaField(
        name=name.rstrip(")"),
        kind=kind.removeprefix("KAFKA_KIND_"),
        is_array=is_array == "1",
        is_nullable=int(nullable_from) <= int(last),
        versions=range(int(first), int(last) + 1),
        default=int(default),
        struct=inner.lstrip("&").removesuffix("_type"),
    )


def kafka_structs() -> dict[str, KafkaStruct]:
    text, structs = read("server/kafka/protocol/messages.c"), {}
    for tag, flexible, n_tagged, rows in find_all(
        r"DEFINE\w*\((\w+), (\d+),(?: (\d+),)?(.*?)#undef", text, "Kafka's tables"
    ):
        fields = list(map(kafka_field, re.findall(r"\{offsetof\(S, (.*)\}", rows)))
        structs[tag] = KafkaStruct(int(flexible), fields[: len(fields) - int(n_tagged or 0)])
    return structs


def kafka_errors() -> dict[int, str]:
    rows = find_all(r"KAFKA_E_(\w+) = (-?\d+)", read("server/kafka/protocol/errors.h"), "errors")
    return {int(code): name for name, code in rows}
