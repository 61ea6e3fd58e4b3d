"""Every command, route and dialog that can delete records or jobs: its count, and its question or warning.

A row names a scene, which is something to delete, in a topic or queue of the name `NAME`.
"""

import contextlib
import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass

import pytest
from playwright.sync_api import expect

from tests.harness.backups import Backup, restored
from tests.harness.browser import console_of
from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import Node
from tests.harness.queues import Queue
from tests.harness.scenes import HOUR_MS, corrupt_records, weekend_passes
from tests.harness.terminal import QUESTION, on_terminal
from tests.harness.tiered_topics import ENABLE, create_evicted_topic, now_ms, write
from tests.harness.tiered_topics import RECORDS as EVICTED
from tests.harness.waiting import eventually

NAME = "ledger"
TOPIC, QUEUE, CONFIGS = f"topics/{NAME}", f"queues/{NAME}", f"topics/{NAME}/configs"
DAY_MS = 24 * HOUR_MS
OLD, YOUNG, JOBS = 30, 20, 7
ALL = OLD + YOUNG
RECORD_BYTES = 10 << 10
# A limit that has room for the young records.
LIMIT = YOUNG * RECORD_BYTES
# The old records fill a segment.
SEGMENTS = {"segment.bytes": OLD * RECORD_BYTES}
FOR_EVER = {"retention.ms": -1}
CONSENT = "remote.log.delete.on.disable"

BY_AGE = rf"up to {OLD} records \(those older than 7 ?d\)"
BY_SIZE = rf"about {OLD} records \(the oldest ones beyond 200 ?KiB"
BY_COMPACTION = rf"up to {ALL} records \(all but the newest of each key\)"
BY_TIER = rf"up to {EVICTED} records \(those that only tiered storage has\)"


@dataclass
class Scene:
    node: Node
    # Its result changes with the deletion, and with nothing else.
    state: Callable[[], object]


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    """The rows change the defaults of all topics, so other files cannot share this node."""
    with cluster(tmp_path_factory.mktemp("deletions")) as [node]:
        yield node


def fill(node, configs, path=None):
    ages = [90 * DAY_MS] * OLD + [0] * YOUNG
    records = [{"key": "same", "value": "v" * RECORD_BYTES, "timestamp": now_ms() - age} for age in ages]
    path = path or node.create(NAME, configs=SEGMENTS | configs)
    # Each batch then has records of one age.
    node.append(path, records[:OLD])
    node.append(path, records[OLD:])


def topic_state(node):
    if node.send("GET", f"/v1/{TOPIC}").status == 404:
        return None
    return node.get(TOPIC)["partition_states"][0]["start_offset"], node.get(CONFIGS)


def topic(configs=FOR_EVER, defaults=None, of_node=None):
    @contextlib.contextmanager
    def scene(node, _directory):
        node.call("PATCH", "cluster/configs", defaults or {})
        if of_node:
            node.run(*OF_NODE.split(), "--add-config", of_node)
        try:
            fill(node, configs)
            yield Scene(node, lambda: topic_state(node))
        finally:
            node.send("DELETE", f"/v1/{TOPIC}")
            node.call("PATCH", "cluster/configs", {"log.retention.bytes": None, "log.cleanup.policy": None})
            node.run(*OF_NODE.split(), "--delete-config", "log.retention.bytes")

    return scene


@contextlib.contextmanager
def queue(node, _directory, count=JOBS):
    def state():
        return node.send("GET", f"/v1/{QUEUE}").status == 200 and len(node.get(f"{QUEUE}/jobs")["jobs"])

    created = Queue.create([node], NAME, partitions=1)
    if count:
        created.send(*["job"] * count)
    try:
        yield Scene(node, state)
    finally:
        for path in QUEUE, f"topics/dlq.{NAME}":
            node.send("DELETE", f"/v1/{path}")


@contextlib.contextmanager
def finished_jobs(node, directory):
    with queue(node, directory, 0):
        node.call("PATCH", CONFIGS, SEGMENTS)
        for count in OLD, YOUNG:
            node.append(f"{TOPIC}/records", [{"key": "same", "value": "v" * RECORD_BYTES}] * count)
        node.call("POST", f"{QUEUE}/purge")
        yield Scene(node, lambda: topic_state(node))


def tier(*configs):
    @contextlib.contextmanager
    def scene(_node, directory):
        with cluster(directory, flags=Backup(directory).flags()) as [node]:
            create_evicted_topic(node, NAME)
            node.call("PATCH", CONFIGS, dict.fromkeys(configs, True))
            yield Scene(node, lambda: topic_state(node))

    return scene


@contextlib.contextmanager
def lost_store(node, directory):
    with tier()(node, directory) as scene:
        for history in (directory / "backup").iterdir():
            shutil.rmtree(history)
        scene.node.run("backup", "now", status=1)
        yield scene


@contextlib.contextmanager
def suspended_with_backup(_node, directory):
    with cluster(directory, flags=Backup(directory).flags()) as [node]:
        fill(node, {"expiry.suspended": True})
        yield Scene(node, lambda: topic_state(node))


def advised(node, command):
    def is_advised():
        return command.encode() in node.send("GET", "/v1/cluster").body

    eventually("the advice", is_advised)
    return Scene(node, is_advised)


@contextlib.contextmanager
def corrupt_batch(_node, directory):
    with corrupt_records(directory) as node:
        yield advised(node, "discard-corrupt")


@contextlib.contextmanager
def lost_directory(_node, directory):
    with cluster(directory) as [node]:
        fill(node, FOR_EVER)
        node.stop()
        shutil.rmtree(node.directory / f"data/topics/{NAME}-0")
        yield advised(node.start(), "discard-lost")


@contextlib.contextmanager
def doubted_time(_node, directory):
    with cluster(directory) as [node]:
        node.create(NAME, configs={"retention.ms": HOUR_MS})
        weekend_passes(node)
        # The HTTP API would reject an expired record.
        write(node, NAME, 1, timestamp=now_ms() - DAY_MS)
        node.restart()
        advised(node, "held back in 1 partition")
        yield advised(node, "confirm-time")


PROCEEDS, REFUSES, NEVER_ASKS = "proceeds without a terminal", "refuses without a terminal", "never asks"
ALTER = f"topic alter-config {NAME}"
OF_TOPIC = f"kafka-configs --alter --entity-type topics --entity-name {NAME}"
OF_ALL = "kafka-configs --alter --entity-type brokers --entity-default"
OF_NODE = "kafka-configs --alter --entity-type brokers --entity-name 1"
SMALL_DEFAULT = {"log.retention.bytes": LIMIT}
UNLIMITED_SIZE = topic(FOR_EVER | {"retention.bytes": -1}, SMALL_DEFAULT)
UNLIMITED_NODE = topic(FOR_EVER, SMALL_DEFAULT, "log.retention.bytes=-1")
SUSPENDED = topic({"expiry.suspended": True})

COMMANDS = [
    (f"topic delete {NAME}", topic(), f"loses up to {ALL} records", PROCEEDS),
    (f"topic delete --regex {NAME}", topic(), rf"{NAME} +1 +{ALL}\b", REFUSES),
    (f"kafka-topics --delete --topic {NAME}", topic(), f"loses up to {ALL} records", PROCEEDS),
    (f"topic trim {NAME} --to 12", topic(), "loses up to 12 records", PROCEEDS),
    (f"rpk topic trim-prefix {NAME} -o 12 --no-confirm", topic(), "deleted up to 12 records", NEVER_ASKS),
    (f"topic empty {NAME}", topic(), f"up to {ALL} records to delete", REFUSES),
    (f"{ALTER} -c retention=7d", topic(), BY_AGE, REFUSES),
    (f"{ALTER} --unset retention.ms", topic(), BY_AGE, REFUSES),
    (f"{ALTER} -c retention.bytes={LIMIT}", topic(), BY_SIZE, REFUSES),
    (f"{ALTER} --unset retention.bytes", UNLIMITED_SIZE, BY_SIZE, REFUSES),
    (f"{ALTER} -c cleanup.policy=compact", topic(), BY_COMPACTION, REFUSES),
    (f"{ALTER} --unset cleanup.policy", topic({"cleanup.policy": ""}), BY_AGE, REFUSES),
    (f"{ALTER} --unset expiry.suspended", SUSPENDED, BY_AGE, REFUSES),
    (f"rpk topic alter-config {NAME} --set retention.ms={7 * DAY_MS}", topic(), BY_AGE, REFUSES),
    (f"{OF_TOPIC} --delete-config retention.ms", topic(), BY_AGE, PROCEEDS),
    (f"{OF_ALL} --add-config log.retention.bytes={LIMIT}", topic(), BY_SIZE, PROCEEDS),
    (f"{OF_ALL} --add-config log.cleanup.policy=compact", topic(), BY_COMPACTION, PROCEEDS),
    (f"{OF_ALL} --delete-config log.cleanup.policy", topic({}, {"log.cleanup.policy": ""}), BY_AGE, PROCEEDS),
    (f"{OF_NODE} --add-config log.retention.bytes={LIMIT}", topic(), BY_SIZE, PROCEEDS),
    (f"{OF_NODE} --delete-config log.retention.bytes", UNLIMITED_NODE, BY_SIZE, PROCEEDS),
    ("backup resume-expiry", SUSPENDED, BY_AGE, REFUSES),
    (f"queue alter {NAME} --max-bytes {LIMIT}", finished_jobs, BY_SIZE, REFUSES),
    (f"queue purge {NAME}", queue, f"{JOBS} unfinished jobs", REFUSES),
    (f"queue delete {NAME}", queue, f"{JOBS} unfinished jobs and 0 dead letters", REFUSES),
    # The user has named the only job that it removes.
    (f"queue cancel {NAME} 0-3", queue, "job 0-3", NEVER_ASKS),
    (f"topic delete {NAME}", queue, f"include {JOBS} unfinished jobs", REFUSES),
    (f"topic trim {NAME} --to 3", queue, "include 3 unfinished jobs", REFUSES),
    (f"topic empty {NAME}", queue, f"include {JOBS} unfinished jobs", REFUSES),
]
SLOW_COMMANDS = [
    (f"{ALTER} -c {ENABLE}=false", tier(), f"with up to {EVICTED} records", REFUSES),
    (f"{ALTER} -c retention=1ms", tier(), f"up to {EVICTED} records", REFUSES),
    ("backup restart --store-lost", lost_store, f"with up to {EVICTED} records", REFUSES),
    ("topic discard-corrupt t", corrupt_batch, "has lost offset 0", REFUSES),
    # These two count partitions: no file says how many records were lost, and a node holds back whole segments.
    ("cluster discard-lost", lost_directory, f"partition 0 of `{NAME}`.*all records are lost", REFUSES),
    ("cluster confirm-time", doubted_time, "keeps expired records in 1 partition", REFUSES),
]
# Those that have --yes, and delete no record or job of a topic.
OTHER_COMMANDS = {
    *["acl delete", "cluster ca", "schema delete", "user delete"],
    # They move or delete the positions of consumers.
    *["group copy", "group delete", "group seek", "topic restore"],
    # They delete restore points, and keep what a tier needs.
    *["backup delete", "backup prune"],
    # They delete replicas of records that other nodes keep.
    *["cluster drain", "cluster remove"],
    # They end a mirror, write new directories, and end a transaction whose records were never committed.
    *["mirror promote", "cluster recover", "transaction abort"],
    # Its --yes confirms changes of rights. A loss of records needs --allow-data-loss.
    "apply",
}


def cases(rows, *marks):
    return [pytest.param(*row, id=row[0], marks=marks) for row in rows]


def cases_by_command(*behaviours):
    """Only the first row of each command is in the quick suite."""
    first, further = {}, []
    for row in COMMANDS:
        if row[-1] in behaviours and first.setdefault(tuple(row[0].split()[:2]), row) is not row:
            further.append(row)
    return cases(first.values()) + cases(further, pytest.mark.slow)


@contextlib.contextmanager
def deleting(scene, node, directory):
    """Fails unless the body deletes."""
    with scene(node, directory) as made:
        before = made.state()
        yield made
        eventually("the deletion", lambda: made.state() != before)


@pytest.mark.parametrize("command, scene, count, behaviour", cases(COMMANDS) + cases(SLOW_COMMANDS, pytest.mark.slow))
def test_command_counts_and_asks(shared, tmp_path, command, scene, count, behaviour):
    words = command.split()
    with deleting(scene, shared, tmp_path) as made:
        before = made.state()
        status, shown = on_terminal(made.node, words, "no")
        if behaviour == NEVER_ASKS:
            assert status == 0 and re.search(count, shown) and QUESTION not in shown, shown
            return
        assert status == 1 and re.search(f"(?s){count}.*{QUESTION}", shown), shown
        if behaviour == REFUSES:
            refused = made.node.run(*words, status=1)
            assert re.search(count, refused.stdout + refused.stderr) and "--yes" in refused.stderr
        assert made.state() == before
        status, shown = on_terminal(made.node, words, "yes")
        assert status == 0, shown


@pytest.mark.parametrize("command, scene, count, _behaviour", cases_by_command(PROCEEDS, REFUSES))
def test_yes_skips_the_question_and_keeps_the_count(shared, tmp_path, command, scene, count, _behaviour):
    with deleting(scene, shared, tmp_path):
        status, shown = on_terminal(shared, [*command.split(), "--yes"], "no")
        assert status == 0 and re.search(count, shown) and QUESTION not in shown, shown


@pytest.mark.parametrize("command, scene, count, _behaviour", cases_by_command(PROCEEDS))
def test_script_gets_a_warning(shared, tmp_path, command, scene, count, _behaviour):
    with deleting(scene, shared, tmp_path):
        assert re.search(f"warning: .*{count}", shared.run(*command.split()).stderr)


@pytest.mark.parametrize(
    "command, scene",
    cases(
        [
            (f"{ALTER} -c retention=100d", topic()),
            (f"{ALTER} -c retention.bytes=1GiB", topic()),
            (f"{ALTER} -c max.message.bytes=1MiB", topic()),
            (f"{ALTER} -c retention=1d", SUSPENDED),
            (f"{ALTER} -c retention=2d", topic({"cleanup.policy": "compact"})),
            (f"{ALTER} -c retention=1ms", queue),
            (f"queue alter {NAME} --max-bytes 1GiB --lease 1m", finished_jobs),
            (f"{OF_ALL} --add-config log.retention.bytes={LIMIT}", topic(FOR_EVER | {"retention.bytes": -1})),
            (f"topic trim {NAME} --to 0", topic()),
        ]
    ),
)
def test_nothing_is_asked_if_nothing_is_deleted(shared, tmp_path, command, scene):
    with scene(shared, tmp_path):
        status, shown = on_terminal(shared, command.split(), "no")
        assert status == 0 and "warning" not in shown and QUESTION not in shown, shown


def test_table_has_every_command_with_yes(shared, tmp_path):
    shared.run("man-pages", str(tmp_path))
    # The synopsis has it in brackets, whereas an example may name the flag of another command.
    pages = [page for page in tmp_path.iterdir() if r"\-\-yes\fR]" in page.read_text()]
    with_yes = {page.stem.removeprefix("laminarmq-") for page in pages}
    listed = {"-".join(command.split()[:2]) for command, *_ in COMMANDS + SLOW_COMMANDS}
    others = {command.replace(" ", "-") for command in OTHER_COMMANDS}
    assert with_yes - listed == others


def previewed(node, path, body):
    [loss] = node.call("POST", f"{path}/preview", body)["topics"]
    assert (loss["topic"], loss["uncounted_partitions"]) == (NAME, 0)
    return loss["records"]


def previewed_limit(node, _path, body):
    return previewed(node, CONFIGS, {"retention.bytes": body["max_bytes"]})


def trimmed(node, _path=None, body=None):
    return node.call("POST", f"{TOPIC}/trim", (body or {"before": "end"}) | {"dry_run": True})["records"]


def waiting_jobs(node, _path, _body):
    return len(node.get(f"{QUEUE}/jobs")["jobs"])


# The id in /openapi.json, the request, the scene, the request that counts beforehand, its result, and the count in the response.
ROUTES = [
    ("deleteTopic", ("DELETE", TOPIC, None), topic(), trimmed, ALL, None),
    ("trimTopic", ("POST", f"{TOPIC}/trim", {"before": "12"}), topic(), trimmed, 12, "records"),
    ("changeConfigs", ("PATCH", CONFIGS, {"retention.ms": None}), topic(), previewed, OLD, None),
    ("changeConfigs", ("PATCH", CONFIGS, {"cleanup.policy": "compact"}), topic(), previewed, ALL, None),
    ("changeClusterConfigs", ("PATCH", "cluster/configs", SMALL_DEFAULT), topic(), previewed, OLD, None),
    ("changeQueue", ("PATCH", QUEUE, {"max_bytes": LIMIT}), finished_jobs, previewed_limit, OLD, None),
    ("purgeQueue", ("POST", f"{QUEUE}/purge", None), queue, waiting_jobs, JOBS, "removed"),
    ("deleteQueue", ("DELETE", QUEUE, None), queue, waiting_jobs, JOBS, None),
    ("cancelJob", ("DELETE", f"{QUEUE}/jobs/0-3", None), queue, None, None, None),
]
# Those with the method DELETE or PATCH that delete no record and no unfinished job.
OTHER_ROUTES = {
    *["changeTopic", "changeNode", "cancelMove"],
    *["deleteGroup", "deleteOffsets", "endSession", "deleteUser", "deleteAcl", "deleteSchedule"],
}


@pytest.mark.parametrize("_operation, call, scene, count, expected, field", cases(ROUTES))
def test_route_can_be_counted_and_never_asks(shared, tmp_path, _operation, call, scene, count, expected, field):
    method, path, body = call
    with deleting(scene, shared, tmp_path) as made:
        before = made.state()
        assert not count or count(shared, path, body) == expected
        assert made.state() == before
        response = shared.call(method, path, body)
        assert not field or response[field] == expected


def test_table_has_every_route_that_deletes(shared):
    paths = shared.send("GET", "/openapi.json").data["paths"]
    suspects = {
        operation["operationId"]
        for path, methods in paths.items()
        for method, operation in methods.items()
        if path.startswith("/v1/") and (method in ("delete", "patch") or operation["summary"].startswith(("Delete", "Remove")))
    }
    assert suspects - {operation for operation, *_ in ROUTES} == OTHER_ROUTES


def press(button, **fields):
    def open_dialog(console):
        console.page.get_by_role("button", name=button, exact=True).first.click()
        expect(console.page.get_by_role("dialog")).to_be_visible()
        for label, value in fields.items():
            console.enter(label.replace("_", " "), value)

    return open_dialog


def config(name, value=None):
    def open_dialog(console):
        row = console.page.get_by_role("row").filter(has=console.page.get_by_text(name, exact=True))
        row.get_by_role("button", name="Reset" if value is None else "Edit").click()
        if value is not None:
            console.enter("Value", value)

    return open_dialog


# The button that confirms, the page, the scene, how to open the dialog, and its count.
DIALOGS = [
    ("Delete topic", TOPIC, topic(), press("Delete", Type_the_name=NAME), f"deletes up to {ALL} records"),
    ("Delete records", TOPIC, topic(), press("Trim", Position="end"), f"deletes up to {ALL} records"),
    ("Use the default", CONFIGS, topic(), config("retention.ms"), BY_AGE),
    ("Use the default", CONFIGS, UNLIMITED_SIZE, config("retention.bytes"), BY_SIZE),
    ("Save", CONFIGS, topic(), config("retention.ms", "7 d"), BY_AGE),
    ("Save", CONFIGS, topic(), config("cleanup.policy", "compact"), BY_COMPACTION),
    ("Save", CONFIGS, tier(CONSENT), config(ENABLE, "false"), BY_TIER),
    ("Save", "nodes/1/configs", topic(), config("log.retention.bytes", "200 KiB"), BY_SIZE),
    ("Resume expiry", "backups", suspended_with_backup, press("Resume expiry"), BY_AGE),
    ("Save", QUEUE, finished_jobs, press("Change settings", Size_of_a_partition=str(LIMIT)), BY_SIZE),
    ("Purge queue", QUEUE, queue, press("Purge"), f"{JOBS} unfinished jobs"),
    ("Delete queue", QUEUE, queue, press("Delete", Type_the_name=NAME), f"{JOBS} unfinished jobs"),
    ("Cancel job", QUEUE, queue, press("Cancel"), "the job 0-0"),
]


@pytest.fixture(scope="module")
def console(shared):
    with console_of(shared.url, "deletions") as console:
        yield console


@pytest.mark.parametrize("action, page, scene, open_dialog, count", cases(DIALOGS, pytest.mark.long))
def test_dialog_counts_and_asks(shared, console, tmp_path, action, page, scene, open_dialog, count):
    with deleting(scene, shared, tmp_path) as made:
        before = made.state()
        console.page.goto("about:blank")
        console.url = made.node.url
        console.go(page)
        open_dialog(console)
        expect(console.page.get_by_role("dialog")).to_contain_text(re.compile(count))
        assert made.state() == before
        console.submit(action)


@pytest.mark.long
def test_dialog_saves_no_loss_that_it_has_not_shown(shared, console, tmp_path):
    with topic()(shared, tmp_path) as made:
        before = made.state()
        console.page.goto("about:blank")
        console.url = shared.url
        console.go(CONFIGS)
        config("retention.ms", "unlimited")(console)
        # In one step, so that the preview cannot come between.
        console.page.get_by_label("Value").evaluate(
            "it => { it.value = '7 d'; it.dispatchEvent(new Event('input', {bubbles: true})); it.form.requestSubmit(); }"
        )
        console.sees("Nothing is changed")
        console.sees(re.compile(BY_AGE))
        assert made.state() == before


def test_retention_deletes_what_was_counted(tmp_path):
    with cluster(tmp_path) as [node]:
        path = node.create(NAME, configs=FOR_EVER | {"segment.bytes": 1 << 20})
        # Only whole segments go, so each record has one.
        for days in 90, 80, 1, 70:
            node.append(path, [{"value": "v" * 900_000, "timestamp": now_ms() - days * DAY_MS}])
        assert previewed(node, CONFIGS, {"retention.ms": None}) == 2
        node.call("PATCH", CONFIGS, {"retention.ms": None})
        node.restart()  # Retention is checked at each start.
        eventually("the expiry", lambda: node.get(TOPIC)["records"] == 2)


def test_size_limit_counts_only_what_retention_deletes(shared):
    large = [{"value": "v" * 500_000}]
    try:
        path = shared.create(NAME)
        shared.append(path, large)
        shared.append(path, large)
        assert shared.call("POST", f"{CONFIGS}/preview", {"retention.bytes": 500_000})["topics"] == []
        # A segment that is much larger than the limit is cut.
        for _ in range(8):
            shared.append(path, large)
        assert previewed(shared, CONFIGS, {"retention.bytes": 500_000}) == 9
    finally:
        shared.send("DELETE", f"/v1/{TOPIC}")


def test_gap_of_a_restore_is_not_counted(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path / "first", flags=backup.flags()) as [node]:
        fill(node, FOR_EVER)
        node.run("backup", "now")
    with restored(backup, tmp_path) as ([node], _):
        fill(node, None, f"{TOPIC}/records")
        assert node.get(TOPIC)["records"] > 10**9
        for command in [f"delete {NAME}", f"delete --regex {NAME}", f"empty {NAME}", f"trim {NAME} --to end"]:
            result = node.run("topic", *command.split(), "--dry-run")
            assert re.search(rf" {2 * ALL}( records|\n)", result.stdout + result.stderr), result
        assert trimmed(node) == previewed(node, CONFIGS, {"cleanup.policy": "compact", "expiry.suspended": None}) == 2 * ALL


@pytest.mark.slow
def test_partition_without_a_leader_is_not_counted_as_empty(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        path = nodes[0].create(NAME, 3, replication_factor=1, configs=FOR_EVER)
        known_to_all(nodes, NAME)
        nodes[0].append(path, [{"value": "old", "partition": number, "timestamp": 1} for number in range(3)])
        assert previewed(nodes[0], CONFIGS, {"retention.ms": None}) == 3
        nodes[2].kill()
        words = [*ALTER.split(), "--unset", "retention.ms", "--dry-run"]
        warning = r"up to 2 records .*, and an unknown number of records in 1 partition"
        eventually("the warning", lambda: re.search(warning, nodes[0].run(*words, status=None).stderr))
        [loss] = nodes[0].call("POST", f"{CONFIGS}/preview", {"retention.ms": None})["topics"]
        assert (loss["records"], loss["uncounted_partitions"]) == (2, 1)
