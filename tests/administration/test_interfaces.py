"""The command line and the HTTP API give the same results, also while one of three nodes is down.

Each interface changes resources of its own, whose names begin with `{x}`. The HTTP API reads the resources of both.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass

import pytest

from tests.harness.clusters import cluster
from tests.harness.nodes import ADMIN
from tests.harness.waiting import eventually

REJECTED = "rejected"


def pick(*paths):
    """Makes a view of a document. A path is a key, or `LIST.KEY` for that key of each element."""

    def follow(document, path):
        name, _, key = path.partition(".")
        return [element[key] for element in document[name]] if key else document[name]

    return lambda document: [follow(document, path) for path in paths]


def among(key, *paths, within=None):
    """Makes a view of the elements of a list whose `key` names one of the resources."""

    def view(document):
        elements = document[within] if within else document
        return [pick(key, *paths)(element) for element in elements if "{x}" in element[key]]

    return view


def nothing(_):
    return None


@dataclass
class Operation:
    """Both views must be `want`. With `...`, they only must be equal."""

    command: str
    request: str
    body: object = None
    views: tuple[Callable, Callable] = (nothing, nothing)
    want: object = None
    input: str = ""


def topic(starts, ends):
    views = (
        pick("partitions.start_offset", "partitions.end_offset"),
        pick("partition_states.start_offset", "partition_states.end_offset"),
    )
    return Operation("topic describe {x}", "GET topics/{x}", None, views, [starts, ends])


def config(name, value):
    def view(key):
        return lambda document: [setting["value"] for setting in document[key] if setting["name"] == name]

    return Operation("topic describe {x}", "GET topics/{x}/configs", None, (view("settings"), view("configs")), [value])


def produce(partition, count):
    lines = "record\n" * count
    request = f"POST topics/{{x}}/partitions/{partition}/records?format=lines"
    return Operation(f"produce {{x}} -p {partition}", request, lines, input=lines)


def trim(before, records, starts, **more):
    def of_command(document):
        return [sum(row["deleted"] for row in document["partitions"]), *pick("partitions.new_start_offset")(document)]

    command = f"topic trim {{x}} --to {before} {flags(more)}"
    views = (of_command, pick("records", "partitions.to"))
    return Operation(command, "POST topics/{x}/trim", {"before": before, **more}, views, [records, starts])


def reset(to, want, **more):
    """`want` has the old and the new offsets, and the numbers of skipped and repeated records."""
    views = (
        pick("partitions.old_offset", "partitions.new_offset", "skipped", "repeated"),
        pick("partitions.from", "partitions.to", "skipped", "repeated"),
    )
    command = f"group seek {{x}}-g --topic {{x}} --to {to} {flags(more)}"
    return Operation(command, "POST groups/{x}-g/reset", {"topic": "{x}", "to": to, **more}, views, want)


def group(committed, lags):
    views = (
        pick("state", "partitions.committed_offset", "partitions.lag", "lag"),
        pick("state", "partitions.committed", "partitions.unread", "unread"),
    )
    return Operation("group describe {x}-g", "GET groups/{x}-g", None, views, ["Empty", committed, lags, sum(lags)])


def groups(*want):
    views = (among("group", "state", "lag"), among("name", "state", "unread", within="groups"))
    return Operation("group list", "GET groups", None, views, list(want))


def users(*want):
    return Operation("user list", "GET users", None, (among("user"), among("name", within="users")), list(want))


def acls(*want):
    fields = ["principal", "permission", "operation", "name", "pattern", "host"]
    views = (among(*fields, "resource"), among(*fields, "resource_type", within="acls"))
    return Operation("acl list", "GET acls", None, views, list(want))


def queue(ready):
    view = pick("ready", "held", "delayed", "dead", "max_deliveries", "paused")
    return Operation("queue describe {x}-q", "GET queues/{x}-q", None, (view, view), [ready, 0, 0, 0, 3, False])


def rejected(command, request, body=None):
    return Operation(command, request, body, want=REJECTED)


def flags(fields):
    """The flags of a command for the fields of a request."""
    return " ".join("--dry-run" if name == "dry_run" else f"--{name} {value}" for name, value in fields.items())


NEW_TOPIC = {"name": "{x}", "partitions": 2}
ACL_FLAGS = "--principal User:{x} --operation read --topic {x}"
ACL = {"principal": "User:{x}", "operation": "read", "resource_type": "topic", "name": "{x}"}
ACL_QUERY = "&".join(f"{name}={value}" for name, value in ACL.items())
HEALTH = pick("healthy", "nodes", "problems.kind", "reminders.kind")

OPERATIONS = [
    Operation("topic create {x} -p 2", "POST topics", NEW_TOPIC),
    rejected("topic create {x} -p 2", "POST topics", NEW_TOPIC),
    Operation("topic add-partitions {x} -p 3", "PATCH topics/{x}", {"partitions": 3}),
    topic([0, 0, 0], [0, 0, 0]),
    produce(0, 10),
    produce(2, 7),
    Operation(
        "topic list",
        "GET topics",
        views=(
            among("topic", "partitions", "replicas", "records"),
            among("name", "partitions", "replication_factor", "records", within="topics"),
        ),
        want=[["{x}", 3, 3, 17]],
    ),
    Operation("topic alter-config {x} -c max.message.bytes=5000", "PATCH topics/{x}/configs", {"max.message.bytes": 5000}),
    Operation(
        "topic alter-config {x} -c max.message.bytes=6000 --dry-run",
        "PATCH topics/{x}/configs?dry_run=true",
        {"max.message.bytes": 6000},
    ),
    rejected(
        "topic alter-config {x} -c cleanup.policy=x --dry-run", "PATCH topics/{x}/configs?dry_run=true", {"cleanup.policy": "x"}
    ),
    config("max.message.bytes", "5000"),
    reset("2", [[None], [2], 2, 0], partition=0),
    group([2, None, None], [8, 0, 7]),
    groups(["{x}-g", "Empty", 15]),
    trim("end", 17, [10, 0, 7], dry_run=True),
    rejected("topic trim {x} --to 99", "POST topics/{x}/trim", {"before": "99"}),
    trim("-4", 9, [6, 0, 3]),
    topic([6, 0, 3], [10, 0, 7]),
    reset("end", [[2, None, None], [10, 0, 7], 8, 0], dry_run=True),
    group([2, None, None], [4, 0, 4]),
    reset("-1", [[2, None, None], [9, 0, 6], 6, 0]),
    reset("start", [[9, 0, 6], [6, 0, 3], 0, 6], dry_run=True),
    reset("end", REJECTED, partition=3),
    Operation(
        "group delete {x}-g --topic {x} --dry-run",
        "DELETE groups/{x}-g/offsets/{x}?dry_run=true",
        views=(lambda document: [len(document["forgotten"])], pick("offsets")),
        want=[3],
    ),
    Operation("group delete {x}-g --dry-run", "DELETE groups/{x}-g?dry_run=true"),
    group([9, 0, 6], [1, 0, 1]),
    Operation("group delete {x}-g", "DELETE groups/{x}-g"),
    rejected("group delete {x}-g --dry-run", "DELETE groups/{x}-g?dry_run=true"),
    groups(),
    Operation("transaction list", "GET transactions", views=(list, lambda document: document["transactions"]), want=[]),
    Operation("user create {x}", "PUT users/{x}", {"password": "secret"}),
    users(["{x}"]),
    Operation(f"acl create {ACL_FLAGS}", "POST acls", ACL),
    acls(["User:{x}", "allow", "read", "{x}", "literal", "*", "topic"]),
    Operation(f"acl delete {ACL_FLAGS} --yes", f"DELETE acls?{ACL_QUERY}"),
    acls(),
    Operation("user delete {x} --yes", "DELETE users/{x}"),
    users(),
    Operation(
        "queue create {x}-q -p 1 --max-deliveries 3", "POST queues", {"name": "{x}-q", "partitions": 1, "max_deliveries": 3}
    ),
    Operation("queue send {x}-q", "POST queues/{x}-q/jobs?format=lines", "a\nb\n", input="a\nb\n"),
    rejected(
        "group seek {x}-q --topic {x}-q --to end --dry-run",
        "POST groups/{x}-q/reset",
        {"topic": "{x}-q", "to": "end", "dry_run": True},
    ),
    Operation(
        "queue purge {x}-q --dry-run", "POST queues/{x}-q/purge", {"dry_run": True}, (pick("unfinished"), pick("removed")), [2]
    ),
    Operation(
        "queue delete {x}-q --dry-run", "DELETE queues/{x}-q?dry_run=true", None, (pick("unfinished", "dead"),) * 2, [2, 0]
    ),
    queue(ready=2),
    Operation("queue purge {x}-q --yes", "POST queues/{x}-q/purge", None, (pick("removed"),) * 2, [2]),
    queue(ready=0),
    Operation("cluster health", "GET cluster", views=(HEALTH, HEALTH), want=...),
    Operation("queue delete {x}-q --yes", "DELETE queues/{x}-q"),
    rejected("queue describe {x}-q", "GET queues/{x}-q"),
    Operation("topic delete {x} --dry-run", "DELETE topics/{x}?dry_run=true"),
    Operation("topic delete {x} --yes", "DELETE topics/{x}"),
    rejected("topic describe {x}", "GET topics/{x}"),
]


def run_command(node, operation, name):
    result = node.run(*operation.command.replace("{x}", name).split(), "--json", input=operation.input, status=None)
    assert result.returncode in (0, 1), result
    document = json.loads(result.stdout.replace(name, "{x}") or "null")
    # Only a check of health reports its result with a failure.
    if result.returncode == 1 and "healthy" not in (document or {}):
        return REJECTED if document is None else result.stderr
    return operation.views[0](document)


def send_request(node, operation, name):
    method, path = operation.request.replace("{x}", name).split()
    body = json.dumps(operation.body) if isinstance(operation.body, dict) else operation.body
    response = node.send(method, f"/v1/{path}", body and body.replace("{x}", name).encode())
    if response.status >= 400:
        return REJECTED if response.status < 500 else response.data
    return operation.views[1](json.loads(response.body.decode().replace(name, "{x}") or "null"))


def compare(node, operation, twins):
    results = []

    def agree():
        results[:] = [run_command(node, operation, twins[0]), send_request(node, operation, twins[1])]
        if is_read:
            results.append(send_request(node, operation, twins[0]))
        want = results[0] if operation.want is ... else operation.want
        return all(result == want for result in results)

    is_read = operation.request.startswith("GET")
    try:
        # Other nodes learn of a change a little later, so a read may be repeated.
        eventually("equal results", agree, 30 if is_read else 0)
    except AssertionError as error:
        raise AssertionError(f"`{operation.command}` of {twins[0]}: {results}, and not {operation.want}") from error


@pytest.mark.slow
def test_commands_and_routes_have_the_same_results(tmp_path, monkeypatch):
    monkeypatch.setenv("LAMINARMQ_CLIENT_SECURITY", "sasl_plaintext")
    # With SCRAM, each command would derive a key, which is slow in a development build.
    monkeypatch.setenv("LAMINARMQ_SASL_MECHANISM", "PLAIN")
    monkeypatch.setenv("LAMINARMQ_USER", ADMIN[0])
    monkeypatch.setenv("LAMINARMQ_PASSWORD", ADMIN[1])
    with cluster(tmp_path, 3, logins=True) as nodes:
        for operation in OPERATIONS:
            compare(nodes[0], operation, ["command-up", "route-up"])
        nodes[2].kill()
        eventually("the elections", lambda: has_only_lost_a_node(nodes[0]))
        for operation in OPERATIONS:
            compare(nodes[0], operation, ["command-down", "route-down"])


def has_only_lost_a_node(node):
    kinds = {problem["kind"] for problem in node.get("cluster")["problems"]}
    return "node_down" in kinds and "leaderless" not in kinds
