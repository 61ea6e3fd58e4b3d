"""Freezes the data directories and the backups of a release, for tests/fixtures. Needs GNU tar and GNU cp.

    LAMINARMQ_BIN=FILE "$(ci/clients/run --python)" -m tests.upgrades.freeze COMMIT LEVEL

LEVEL is the highest feature level of that binary. A manifest has only what was sent and acknowledged, never what was read back.
"""

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition, admin

from tests.harness.backups import Backup
from tests.harness.clusters import cluster
from tests.harness.nodes import ADMIN, Node, kafka_settings
from tests.harness.programs import BINARY, ROOT
from tests.harness.queues import Queue, set_schedule
from tests.harness.registry import Registry, body, record
from tests.harness.waiting import eventually

WAIT_SECONDS = 90
YEAR_SECONDS = 365 * 86_400
FIRST_TIMESTAMP_MS = 1_700_000_000_000
# The feature levels from which a release has logins, a journal, backups, and segments that are written later than the journal.
SECURITY, JOURNAL, BACKUPS, WRITE_BEHIND = 7, 8, 18, 19
JOB_CONTROL = 21
SCHEDULES = JOB_ENDINGS = STORED_LOGOUTS = FOLLOWED_DEFAULTS = 26
# The year 2286.
DISTANT_MS = 10**13
SUPERSEDED = "superseded"


def results(futures: dict[Any, Future[Any]]) -> None:
    for future in futures.values():
        future.result(WAIT_SECONDS)


class Writer:
    """Writes to a cluster, and notes in the manifest what it has acknowledged."""

    def __init__(self, nodes: list[Node], level: int) -> None:
        self.nodes = nodes
        self.level = level
        self.settings = kafka_settings(nodes[0]) | {"log_level": 0, "allow.auto.create.topics": False}
        self.admin = admin.AdminClient(self.settings)
        self.producer = self.new_producer({})
        # What fills logs until they get a checkpoint takes no space in an archive, unless a backup has encrypted it.
        self.may_fill_logs = level < BACKUPS or not nodes[0].login
        self.login = []
        if nodes[0].login:
            password = nodes[0].directory.parent / "password"
            self.login = ["--security", "sasl_plaintext", "--user", ADMIN[0], "--password-file", str(password)]
        self.manifest: dict[str, Any] = {"level": level, "topics": {}, "records": [], "offsets": [], "configs": []}
        self.manifest |= {"users": {}, "acls": [], "quotas": [], "schemas": [], "jobs": []}
        self.manifest |= {"schedules": [], "following_topics": []}

    def new_producer(self, settings: dict[str, str]) -> Producer:
        return Producer(self.settings | {"enable.idempotence": True, "linger.ms": 1000} | settings)

    def run(self, *words: str) -> str:
        """Repeats a command until the cluster is ready for it."""

        def attempt() -> list[str] | None:
            done = self.nodes[0].run(*words, *self.login, status=None)
            print(done.stderr if done.returncode else "", end="")
            return None if done.returncode else [done.stdout]

        return eventually(words, attempt, WAIT_SECONDS)[0]

    def create(self, name: str, partitions: int = 1, configs: dict[str, str] | None = None, replicas: int = 0) -> None:
        configs = {"retention.ms": "-1"} | (configs or {})
        results(self.admin.create_topics([admin.NewTopic(name, partitions, replicas or len(self.nodes), config=configs)]))
        self.manifest["topics"][name] = {"partitions": partitions, "configs": configs, "is_in_backup": True}

    def write(
        self,
        topic: str,
        rows: list[tuple[int, str | None, str | None]],
        state: str = "committed",
        producer: Producer | None = None,
    ) -> list[dict[str, Any]]:
        """Writes rows of partition, key and value, as one batch for each partition."""
        producer = self.producer if producer is None else producer
        producer.list_topics(topic, WAIT_SECONDS)
        records = []
        for partition, key, value in rows:
            number = len(self.manifest["records"])
            headers = [("number", str(number)), ("ü", "")] if number % 2 else []
            sent = {"topic": topic, "partition": partition, "key": key, "value": value, "headers": headers}
            sent["timestamp"] = FIRST_TIMESTAMP_MS + number
            noted = sent | {"state": state}
            producer.produce(**sent, on_delivery=lambda _, message, noted=noted: noted.update(offset=message.offset()))
            self.manifest["records"].append(noted)
            records.append(noted)
        assert producer.flush(WAIT_SECONDS) == 0
        assert all(noted["offset"] >= 0 for noted in records), records
        return records

    def configure(self, kind: str, name: str, key: str, value: str) -> None:
        change = admin.ConfigEntry(key, value, incremental_operation=admin.AlterConfigOpType.SET)
        results(self.admin.incremental_alter_configs([admin.ConfigResource(kind, name, incremental_configs=[change])]))
        self.manifest["configs"].append({"kind": kind, "name": name, "key": key, "value": value})

    def is_in_segments(self, topic: str, text: str) -> bool:
        segments = [path for node in self.nodes for path in node.directory.glob(f"data/topics/{topic}-*/*.log")]
        return any(text.encode() in path.read_bytes() for path in segments)

    def await_removal(self, topic: str, text: str) -> None:
        def is_removed() -> bool:
            # Only closed segments are removed, and a segment is closed by a record after its `segment.ms`.
            time.sleep(2)
            self.write(topic, [(0, f"filler {len(self.manifest['records'])}", "filler")])
            if self.level >= BACKUPS:
                self.run("backup", "now")
            return not self.is_in_segments(topic, text)

        eventually(f"the cleanup of {topic}", is_removed, WAIT_SECONDS)


def numbered(name: str, count: int, partitions: int = 1) -> list[tuple[int, str | None, str | None]]:
    return [(number % partitions, f"k{number}", f"{name} {number}") for number in range(count)]


def plain_records(writer: Writer) -> None:
    for name in "gone", "orders":
        writer.create(name)
        writer.write(name, numbered("deleted", 1), producer=writer.new_producer({}))
    results(writer.admin.delete_topics(["gone", "orders"]))
    writer.manifest |= {"topics": {}, "records": []}
    # Later batches begin new segments.
    writer.create("orders", 2, {"max.message.bytes": "2097152", "segment.bytes": "4096"})
    writer.write("orders", numbered("large " * 400, 4, 2))
    writer.write("orders", [*numbered("order", 6, 2), (0, None, "no key"), (0, "no value", None), (1, "", "")])
    for codec in "gzip", "snappy", "lz4", "zstd":
        # The client compresses only batches that become smaller.
        writer.write("orders", numbered(codec * 20, 2), producer=writer.new_producer({"compression.type": codec}))
    writer.write("orders", numbered("last", 2, 2))
    writer.create("trimmed")
    for noted in writer.write("trimmed", numbered("trimmed", 6))[:4]:
        writer.manifest["records"].remove(noted)
    results(writer.admin.delete_records([TopicPartition("trimmed", 0, 4)]))


def commit_offsets(writer: Writer, group: str, protocol: str) -> None:
    settings = {"group.id": group, "group.protocol": protocol, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    with contextlib.closing(Consumer(writer.settings | settings)) as consumer:
        consumer.subscribe(["orders"])
        assert not consumer.poll(WAIT_SECONDS).error()
        # These commits exceed the 1 MiB after which the log of a coordinator gets a checkpoint.
        for _ in range(140 if protocol == "classic" and writer.may_fill_logs else 0):
            consumer.commit(
                offsets=[TopicPartition("orders", partition, 1, "x" * 4000) for partition in (0, 1)], asynchronous=False
            )
        for partition, offset in (0, 3), (1, 2):
            position = {"topic": "orders", "partition": partition, "offset": offset, "metadata": "ü"}
            consumer.commit(offsets=[TopicPartition(**position)], asynchronous=False)
            writer.manifest["offsets"].append({"group": group} | position)


def compacted_records(writer: Writer) -> None:
    configs = {"cleanup.policy": "compact", "delete.retention.ms": str(2**62), "segment.ms": "1000"}
    writer.create("compacted", configs=configs | {"max.compaction.lag.ms": "1000", "min.cleanable.dirty.ratio": "0.01"})
    first = writer.write("compacted", [(0, "a", SUPERSEDED), (0, "b", "kept"), (0, "c", SUPERSEDED)])
    first[0]["state"] = first[2]["state"] = SUPERSEDED
    writer.write("compacted", [(0, "a", "newer"), (0, "c", None)])


def moved_partition(writer: Writer) -> None:
    def holders() -> list[int]:
        return [number for number, node in enumerate(writer.nodes, 1) if (node.directory / "data/topics/moved-0").exists()]

    if len(writer.nodes) > 1:
        writer.create("moved", replicas=1)
        writer.write("moved", numbered("before", 2))
        target = holders()[0] % len(writer.nodes) + 1
        writer.run("topic", "move", "moved", "-p", "0", "--to", str(target))
        eventually("the move", lambda: holders() == [target])
        writer.write("moved", numbered("after", 2))


def users(writer: Writer) -> None:
    password = "the password of shop"
    password_file = writer.nodes[0].directory / "shop.password"
    password_file.write_text(password)
    writer.run("user", "create", "shop", "--new-password-file", str(password_file))
    writer.manifest["users"]["shop"] = password
    acls = [("orders", "READ", "ALLOW"), ("trimmed", "WRITE", "DENY")] if writer.login else []
    for topic, operation, permission in acls:
        results(writer.admin.create_acls([admin.AclBinding("TOPIC", topic, "LITERAL", "User:shop", "*", operation, permission)]))
        writer.manifest["acls"].append(
            {"principal": "User:shop", "topic": topic, "operation": operation, "permission": permission}
        )
    writer.run("quota", "set", "--principal", "shop", "--produce", "1048576")
    writer.manifest["quotas"].append({"principal": "shop", "producer_byte_rate": 1048576})


def transactions(writer: Writer) -> None:
    writer.create("payments", 2)
    producer = writer.new_producer({"transactional.id": "till", "transaction.timeout.ms": "900000"})
    producer.init_transactions(WAIT_SECONDS)
    with contextlib.closing(Consumer(writer.settings | {"group.id": "till"})) as consumer:
        group = consumer.consumer_group_metadata()
    for offset, state in enumerate(["aborted", "committed", "aborted"], 1):
        producer.begin_transaction()
        writer.write("payments", numbered(state, 2, 2), state, producer)
        producer.send_offsets_to_transaction([TopicPartition("orders", 0, offset)], group, WAIT_SECONDS)
        if state == "committed":
            producer.commit_transaction(WAIT_SECONDS)
            writer.manifest["offsets"].append({"group": "till", "topic": "orders", "partition": 0, "offset": offset})
        else:
            producer.abort_transaction(WAIT_SECONDS)
    producer.begin_transaction()
    writer.write("payments", numbered("open", 2, 2), "open", producer)


def schemas(writer: Writer) -> None:
    versions = [
        ("mail-value", 1, body(record(("to", "string")))),
        ("mail-value", 2, body(record(("to", "string"), ("tries", "int", {"default": 0})))),
        ("page-value", 1, body({"type": "object"}, "JSON")),
        ("ping-value", 1, body('syntax = "proto3";\n\nmessage Ping {\n  int32 id = 1;\n}\n', "PROTOBUF")),
    ]
    for subject, version, content in versions:
        response = Registry(writer.nodes[0]).call("POST", f"subjects/{subject}/versions", content)
        writer.manifest["schemas"].append(
            {"subject": subject, "version": version, "id": response["id"], "schema": content["schema"]}
        )


def jobs(writer: Writer) -> None:
    has_ids = writer.level >= JOB_CONTROL
    window = ["--id-window", "365d"] if has_ids else []
    writer.run("queue", "create", "mails", "-p", "1", "--max-delay", "366d", "--backoff", "0s", "-c", "retention.ms=-1", *window)
    queue = Queue(writer.nodes[0], "mails")
    eventually("the queue", lambda: queue.node.send("GET", "/v1/queues/mails").status == 200)
    # Each job is named after its state. With each comes the outcome that its worker reports, if it is delivered.
    outcomes = {"finished": "accept", "dead": "reject", "leased": None}
    for offset, state in enumerate([*outcomes, "delayed", "waiting"]):
        query = ({"id": state} if has_ids else {}) | ({"delay": YEAR_SECONDS} if state == "delayed" else {})
        queue.post("jobs", state.encode(), **query)
        detail = "line 1\nline ü" if state == "dead" and writer.level >= JOB_ENDINGS else None
        if state in outcomes:
            [job] = queue.take(1, lease=3600)
            assert job["offset"] == offset
            if outcomes[state]:
                queue.post(f"leases/{job['receipt']}/{outcomes[state]}", detail and detail.encode())
        noted = {"offset": offset, "value": state, "state": state, "id": query.get("id"), "detail": detail}
        writer.manifest["jobs"].append(noted)
    queue.reaches(ready=1, held=1, delayed=1, dead=1)


def ended_jobs(writer: Writer) -> None:
    """Continues `jobs`."""
    queue = Queue(writer.nodes[0], "mails")
    noted = writer.manifest["jobs"]

    def note(value: str, state: str, **more: str) -> int:
        noted.append({"offset": len(noted), "value": value, "state": state, "id": None} | more)
        return len(noted) - 1

    noted[0]["outcome"], noted[1]["outcome"] = "accepted", "dead"
    queue.post("jobs", b"cancelled", delay=YEAR_SECONDS)
    writer.run("queue", "cancel", "mails", f"0-{note('cancelled', 'cancelled', outcome='cancelled')}")
    queue.post("jobs", b"replaced", delay=YEAR_SECONDS)
    queue.post(f"jobs/0-{note('replaced', 'replaced', outcome='cancelled')}/replace", {"value": "replacement"})
    note("replacement", "delayed")
    queue.reaches(ready=1, held=1, delayed=2, dead=1)


def schedules(writer: Writer) -> None:
    """The job of each schedule stays unfinished, so no later date adds another one."""
    writer.run("queue", "create", "reports", "-p", "1", "-c", "retention.ms=-1")
    queue = Queue(writer.nodes[0], "reports")
    eventually("the queue", lambda: queue.node.send("GET", "/v1/queues/reports").status == 200)
    yearly = {"cron": "30 2 1 7 *", "tz": "Europe/Berlin", "value": "on request"}
    set_schedule(queue, "yearly", yearly)
    assert queue.post("schedules/yearly/run")["offset"] == 0
    set_schedule(queue, "often", {"every": 1, "value": "on time"})
    queue.reaches(ready=2)
    writer.run("queue", "schedule", "pause", "reports", "often")
    writer.manifest["schedules"] = [
        yearly | {"name": "yearly", "is_paused": False, "offset": 0},
        {"name": "often", "every_ms": 1000, "value": "on time", "is_paused": True, "offset": 1},
    ]
    for key, value in ("queue.rate", "10/s"), ("queue.burst", "3"), ("queue.paused.until.ms", str(DISTANT_MS)):
        writer.configure("topic", "reports", key, value)


def logout(writer: Writer) -> None:
    """The manifest lacks it, because its cookie expires within a day. A node that cannot decode it does not start."""
    node = writer.nodes[0]
    if node.login:
        cookie = node.send("POST", "/v1/session").getheader("Set-Cookie").split(";")[0]
        assert node.send("DELETE", "/v1/session", None, {"Cookie": cookie}, login=None).status == 204


def followed_defaults(writer: Writer) -> None:
    """Both topics have the retention of the default, and only its recorded origin tells them apart."""
    writer.create("chosen", configs={"retention.ms": str(7 * 86_400_000)})
    results(writer.admin.create_topics([admin.NewTopic("following", 1)]))
    writer.manifest["topics"]["following"] = {"partitions": 1, "configs": {}, "is_in_backup": True}
    writer.manifest["following_topics"].append("following")


def mirrored_records(writer: Writer) -> None:
    target = writer.nodes[0]
    with cluster(target.directory.parent / "source", logins=bool(target.login)) as nodes:
        source = Writer(nodes, writer.level)
        source.create("mirrored")
        writer.manifest["records"] += source.write("mirrored", numbered("mirrored", 5))[2:]
        results(source.admin.delete_records([TopicPartition("mirrored", 0, 2)]))
        logins = [*source.login, *(word.replace("--", "--to-", 1) if word[0] == "-" else word for word in writer.login)]
        command = [
            BINARY,
            "mirror",
            "run",
            "--no-schemas",
            "--topics",
            "mirrored",
            "-b",
            nodes[0].kafka,
            "--to-brokers",
            target.kafka,
            *logins,
        ]

        def is_copied() -> bool:
            response = target.send("GET", "/v1/topics/mirrored")
            return response.status == 200 and response.data["partition_states"][0]["end_offset"] == 5

        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            try:
                eventually("the mirror", is_copied)
            finally:
                process.kill()
    writer.manifest["topics"]["mirrored"] = source.manifest["topics"]["mirrored"]


def tiered_records(writer: Writer) -> None:
    writer.create("tiered", configs={"remote.storage.enable": "true", "local.retention.bytes": "1", "segment.ms": "1000"})
    writer.write("tiered", numbered("evicted", 3))
    writer.await_removal("tiered", "evicted 0")


def metadata_checkpoint(writer: Writer) -> None:
    """Exceeds the 256 KiB after which the metadata log gets a checkpoint, with a config that has no effect."""
    key = "leader.replication.throttled.replicas"
    for number in range(70 if writer.may_fill_logs else 0):
        writer.configure("topic", "orders", key, ",".join([f"{number}:1"] * 1000))
        writer.manifest["configs"].pop()
    writer.configure("topic", "orders", key, "0:1")


# What a release stores, with the feature level from which it does.
CONTENTS: list[tuple[int, Callable[[Writer], None]]] = [
    (1, plain_records),
    (2, compacted_records),
    (1, lambda writer: commit_offsets(writer, "billing", "classic")),
    (3, lambda writer: writer.configure("broker", "1", "message.max.bytes", "3000000")),
    (4, lambda writer: writer.configure("group", "billing", "consumer.session.timeout.ms", "50000")),
    (5, moved_partition),
    (SECURITY, users),
    (10, lambda writer: commit_offsets(writer, "shipping", "consumer")),
    (12, schemas),
    (22, mirrored_records),
    (23, tiered_records),
    (2, lambda writer: writer.await_removal("compacted", SUPERSEDED)),
    (9, transactions),
    (17, jobs),
    (JOB_ENDINGS, ended_jobs),
    (SCHEDULES, schedules),
    (STORED_LOGOUTS, logout),
    (FOLLOWED_DEFAULTS, followed_defaults),
    (4, metadata_checkpoint),
    (BACKUPS, lambda writer: writer.manifest.update(point=json.loads(writer.run("backup", "now", "--json"))["point"])),
]


def kill_during_writes(writer: Writer) -> None:
    """Kills all nodes while the journal is in use, and has records that the segments lack, if the release allows that."""
    partitions = 12
    writer.create("late", partitions)
    writer.manifest["topics"]["late"]["is_in_backup"] = False

    def freeze_after_write() -> bool:
        value = f"<{len(writer.manifest['records'])}>"
        writer.write("late", [(partition, None, value) for partition in range(partitions)])
        for node in writer.nodes:
            node.process.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
        for node in writer.nodes:
            is_in_journal = any(value.encode() in path.read_bytes() for path in node.directory.glob("data/journal-*"))
            is_written = all(value.encode() in path.read_bytes() for path in node.directory.glob("data/topics/late-*/*.log"))
            if writer.level < JOURNAL or (is_in_journal and (writer.level < WRITE_BEHIND or not is_written)):
                return True
        for node in writer.nodes:
            node.process.send_signal(signal.SIGCONT)
        return False

    eventually("records in the journal", freeze_after_write)
    for node in writer.nodes:
        node.kill()


def pack(work: Path, archive: Path) -> None:
    """The holes of sparse files take neither space in the archive nor time to unpack."""
    kept = {path: f"node-{path.parent.name}" for path in work.glob("[123]/data")}
    kept |= {work / name: name for name in ["manifest.json", "password", "secret", "backup", "backup.key"]}
    (work / "packed").mkdir()
    for path, name in kept.items():
        if path.exists():
            subprocess.run(["cp", "-r", "--sparse=always", path, work / "packed" / name], check=True)
    archive.parent.mkdir(parents=True, exist_ok=True)
    options = ["--format=gnu", "--sparse", "--sort=name", "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner"]
    subprocess.run(["tar", *options, "-I", "gzip -9n", "-cf", archive, "-C", work / "packed", "."], check=True)


def freeze(work: Path, level: int, size: int, is_killed: bool) -> None:
    """The nodes that are stopped have logins, and an encrypted backup."""
    has_logins = level >= SECURITY and not is_killed
    flags = ["--cluster-id", "fixture"] if size > 1 else []
    if level >= BACKUPS:
        backup = Backup(work, encrypted=has_logins)
        flags += backup.flags()
        if not has_logins:
            backup.key_file.unlink()
    with cluster(work, size, flags, has_logins, is_awaited=False) as nodes:
        writer = Writer(nodes, level)
        eventually("the level", lambda: json.loads(writer.run("cluster", "info", "--json")).get("feature_level", 1) == level)
        for first_level, write in CONTENTS:
            if level >= first_level:
                write(writer)
        if is_killed:
            kill_during_writes(writer)
        else:
            for node in nodes:
                node.stop()
    (work / "manifest.json").write_text(json.dumps(writer.manifest))


def main(commit: str, level: int) -> None:
    with tempfile.TemporaryDirectory() as temporary, ThreadPoolExecutor(4) as pool:
        runs = {}
        for kind, size in ("node", 1), ("cluster", 3):
            for end in "stopped", "killed":
                work = Path(temporary, f"{kind}-{end}")
                runs[work] = pool.submit(freeze, work, level, size, end == "killed")
        for work, run in runs.items():
            run.result()
            pack(work, ROOT / f"tests/fixtures/releases/{commit}/{work.name}.tar.gz")


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
