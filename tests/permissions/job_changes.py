"""Checks that no change gives its caller the permissions of another user's job."""

from common import ACCOUNT, DENIED, INVALID, OK, await_setup
from entry import Entry, allow, deny
from table_native_jobs import change, code, connection, create, settings
from tenant import ROLE
from world import ALLOW_ALL


def send(checker, name, request, expected, user="holder"):
    entry = Entry("native", name, "", None, "settings, description, environment, tag, address")
    column = "control" if expected == OK else "changer"
    checker.cell(entry, column, checker.world.users[user], request, {expected}, ["scratch"])


def check_runs(checker, case, mapping, expected):
    """Checks whether a worker can act for the mapping."""
    checker.world.grant([])
    send(checker, f"hello {case}", {"job": f"mapping/{mapping}"}, expected, "worker")


def add_mapping(t, function):
    name = f"{t.name}-{t.unique()}"
    fields = {"stream": t.stream, "mapping": {"function": function}, "paused": True}
    t.change_job("CREATE", "MAPPING", name, **fields)
    return name


def function_change(t, what, name, **job):
    return change(t, what, "FUNCTION", name, **settings(t, "FUNCTION"), **job)


def delete_function(t, name):
    t.call("native", "job_change", **change(t, "DELETE", "FUNCTION", name), force=True)

    def is_deleted():
        return all(job["name"] != name for job in t.native("job_list", kind="FUNCTION")["jobs"])

    await_setup("the function's deletion", is_deleted)


def run_role_removal(checker):
    world, t = checker.world, checker.world.scratch.derive("role bound_function")
    name = t.bound_function
    mapping = add_mapping(t, name)
    check_runs(checker, "with a role", mapping, OK)
    world.grant([*ALLOW_ALL, deny("*", t.arn("stream"))])
    send(checker, "job_change passing the role", function_change(t, "UPDATE", name), OK)
    developer = [allow(["lambda:*", "kinesis:GetRecords"], "*")]
    world.grant(developer)
    for role in "none", ROLE, t.arn("role").replace(ACCOUNT, world.foreign.account):
        request = function_change(t, "UPDATE", name, role=role)
        send(checker, "job_change removing a role", request, DENIED)
    t.iam("DeleteRole", role=t.role)
    world.grant(developer)
    send(checker, "job_change after a role's deletion", function_change(t, "UPDATE", name), INVALID)
    check_runs(checker, "after a role's deletion", mapping, DENIED)
    delete_function(t, name)
    world.grant([allow("lambda:CreateFunction", "*")])
    send(checker, "job_change taking a name", function_change(t, "CREATE", name), DENIED)
    world.grant(developer)
    send(checker, "job_change recreating", function_change(t, "CREATE", name), OK)
    check_runs(checker, "with a recreated function", mapping, DENIED)
    t.call("native", "job_change", **function_change(t, "UPDATE", name))
    check_runs(checker, "after its owner's update", mapping, OK)


def run_recipients(checker):
    """A user who is denied a stream cannot change what receives its records."""
    world = checker.world
    t = world.scratch.derive("published_function function connection http_function query")
    name, other = t.published_function, world.scratch.derive("connection stream")
    add_mapping(t, f"{name}:live")
    add_mapping(t, t.http_function)
    add_mapping(t, t.function)
    delete_function(t, t.function)
    delivery = create(other, "DELIVERY", stream=t.stream, **settings(other, "DELIVERY"))
    t.call("native", "job_change", **delivery)
    alias = {"alias": {"name": "live", "version": 1}}
    requests = {
        "job_change code": change(t, "CODE", "FUNCTION", name, **code(t)),
        "job_change settings": function_change(t, "UPDATE", name),
        "job_change alias": change(t, "UPDATE_ALIAS", "FUNCTION", name) | alias,
        "job_change recreation": function_change(t, "CREATE", t.function),
        "job_change query": create(t, "QUERY", **settings(t, "QUERY")),
        "job_change inputs": change(t, "UPDATE", "QUERY", **settings(other, "QUERY")),
    }
    for case, tenant in ("function", t), ("delivery", other):
        request = connection(tenant, "UPDATE", tenant.connection)
        request["connection"]["secret"] = "new"
        requests[f"connection_change of a {case}"] = request
    for stream, expected in ("stream", DENIED), ("listed_stream", OK):
        world.grant([*ALLOW_ALL, deny("kinesis:GetRecords", t.arn(stream))])
        for case, request in requests.items():
            send(checker, case, request, expected)


def run_connection_kind(checker):
    """An older connection that changes its kind does not displace the one that a job uses."""
    world, t = checker.world, checker.world.scratch.derive("connection")
    t.call("native", "job_change", **create(t, "DELIVERY", **settings(t, "DELIVERY")))
    world.create_connection(t.new, "WEBHOOK", "/", "secret")
    t.change_job("UPDATE", "DELIVERY", t.new, delivery={"to": "WEBHOOK", "webhook": {}})
    request = connection(t, "UPDATE", t.connection)
    request["connection"] |= {"kind": "WEBHOOK", "secret": "new"}
    world.grant([allow("sluice:UpdateConnection", t.arn("connection"))])
    send(checker, "connection_change kind", request, OK)
    request = connection(t, "DELETE", t.new)
    send(checker, "connection_change displaced", request, "IN_USE", "everything")


def run_default_connection(checker):
    """A user who is denied a stream cannot set the default that its delivery relies on."""
    world, t = checker.world, checker.world.scratch.derive("stream")
    world.create_connection(t.new, "WEBHOOK", "/", "secret", by_default=True)
    delivery = {"to": "WEBHOOK", "webhook": {}}
    t.change_job("CREATE", "DELIVERY", t.new, stream=t.stream, delivery=delivery, paused=True)

    def set_default(what, by_default, expected, name=f"{t.new}-default"):
        request = connection(t, what, name)
        request["connection"] |= {"kind": "WEBHOOK", "secret": "new", "by_default": by_default}
        send(checker, f"connection_change {what} default={by_default}", request, expected)

    world.grant(ALLOW_ALL)
    set_default("UPDATE", False, OK, t.new)
    world.grant([*ALLOW_ALL, deny("kinesis:GetRecords", t.arn("stream"))])
    set_default("CREATE", True, DENIED)
    set_default("CREATE", False, OK)
    set_default("UPDATE", True, DENIED)
    world.grant([*ALLOW_ALL, deny("kinesis:GetRecords", t.arn("listed_stream"))])
    set_default("UPDATE", True, OK)
    set_default("UPDATE", False, OK)


def run_recreated_owner(checker):
    """A deleted user's job does not get the permissions of a new user with that name."""
    world, t = checker.world, checker.world.scratch.derive("function role bound_function")
    jobs = {t.function: DENIED, t.bound_function: OK}
    owner = world.create_user("former", ALLOW_ALL)
    world.grant([])
    for name in jobs:
        fields = {"stream": t.stream, "mapping": {"function": name}, "paused": True}
        world.must("native", "job_change", change(t, "CREATE", "MAPPING", name, **fields), owner)
    world.change_access("KEY_DELETE", user=owner.name, access_key=owner.access_key)
    world.change_access("DETACH", user=owner.name, policy=owner.name)
    world.change_access("USER_DELETE", user=owner.name)
    world.create_user("former", ALLOW_ALL)
    checker.accept_state()
    for name, expected in jobs.items():
        check_runs(checker, "with a recreated owner", name, expected)
    t.change_job("UPDATE", "MAPPING", t.function, **settings(t, "MAPPING"))
    check_runs(checker, "with a new owner", t.function, OK)


def run(checker):
    run_recreated_owner(checker)
    run_role_removal(checker)
    run_recipients(checker)
    run_connection_kind(checker)
    run_default_connection(checker)
