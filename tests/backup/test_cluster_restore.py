"""`cluster recover --from`."""

import json
import resource
import shutil
import subprocess
from types import SimpleNamespace

import pytest
from confluent_kafka import Producer

from tests.harness.backups import Backup, recover, restored
from tests.harness.clusters import cluster
from tests.harness.disks import small_disk
from tests.harness.marks import slow
from tests.harness.nodes import ask, kafka_settings
from tests.harness.programs import BINARY
from tests.harness.records import commit, committed, values, write
from tests.harness.waiting import eventually

ORDERS = "topics/orders/records"
IMPORTED_ID = 500_000_000


def register(node, name, **more):
    schema = json.dumps({"type": "record", "name": name, "fields": []})
    response = node.send("POST", f"/subjects/{name}/versions", {"schema": schema, **more})
    assert response.status == 200, response.body
    return response.data["id"]


def transact(node, topic, value):
    producer = Producer({**kafka_settings(node), "transactional.id": topic, "log_level": 0})
    producer.list_topics(topic, 60)
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, value)
    producer.flush(60)
    return producer


def files_in(directory):
    return {path: path.stat().st_mtime_ns for path in directory.rglob("*")}


@pytest.fixture(scope="module")
def lost(tmp_path_factory):
    """The backup of a lost node. It has gone on after the point that `flags` name."""
    directory = tmp_path_factory.mktemp("lost")
    backup = Backup(directory, encrypted=True)
    with cluster(directory, flags=backup.flags()) as [node]:
        write(node, node.create("orders"), "trimmed", "a", "b")
        node.run("topic", "trim", "orders", "--to", "1")
        write(node, node.create("cache", configs={"backup.enable": "false"}), "exempt")
        node.create("paid")
        node.create("open")
        transact(node, "paid", "committed").commit_transaction(60)
        eventually("the marker", lambda: node.read("topics/paid/records", offset="start"))
        transact(node, "open", "never committed")
        commit(node, "behind", "orders", 2)
        commit(node, "done", "orders", 3)
        commit(node, "before-marker", "paid", 1)
        commit(node, "cached", "cache", 1)
        node.run("queue", "create", "jobs")
        node.run("queue", "send", "jobs", input="job\n" * 999)
        node.call("PATCH", "queues/jobs", {"id_window": 86_400})
        node.call("POST", "queues/jobs/jobs", b"job", id="saved")
        point = ask(node, "backup", "now")
        write(node, ORDERS, "lost")
        assert node.send("PUT", "/mode/Imported", {"mode": "IMPORT"}).status == 200
        register(node, "Imported", id=IMPORTED_ID, version=1)
        node.run("backup", "now")
    return SimpleNamespace(backup=backup, flags=["--history", point["history"], "--point", point["point"]])


@pytest.mark.parametrize("size", [1, slow(2)])
def test_a_point_continues_after_a_gap(tmp_path, lost, size):
    before = files_in(lost.backup.directory)
    with restored(lost.backup, tmp_path, *lost.flags, size=size) as ([node, *_], topics):
        assert [(it["offset"], it["value"]) for it in node.read(ORDERS, offset="start")] == [(1, "a"), (2, "b")]
        assert node.run("consume", "orders", "-o", "start", "-e").stdout == "a\nb\n"
        assert values(node.read(ORDERS, order="newest")) == ["b", "a"]
        assert committed(node, "behind") == 2
        assert committed(node, "before-marker") == topics["paid"]["next_offset"]
        assert committed(node, "done") == write(node, ORDERS, "new")[0] == topics["orders"]["next_offset"]
        assert values(node.read(ORDERS, offset=4)) == ["new"], "a checkpoint from after the point"

        write(node, "topics/open/records", "new")
        assert values(eventually("the abort", lambda: node.read("topics/open/records", offset="start"))) == ["new"]
        assert node.read("topics/cache/records", offset="start") == []
        assert "backup.enable" in topics["cache"]["notes"][0]
        assert ask(node, "queue", "describe", "jobs")["unfinished"] == 1000
        assert node.call("POST", "queues/jobs/jobs", b"job", id="saved")["duplicate"]
        assert register(node, "New") > IMPORTED_ID
    assert files_in(lost.backup.directory) == before


def test_without_the_gap_groups_are_lowered(tmp_path, lost):
    with restored(lost.backup, tmp_path, *lost.flags, "--no-offset-gap") as ([node], topics):
        assert write(node, ORDERS, "new") == [3]
        assert (committed(node, "done"), committed(node, "cached")) == (3, 0)
        assert "lowered from 1" in topics["cache"]["notes"][1]


@pytest.mark.slow
def test_a_second_restore_exceeds_the_first_and_its_gap_is_backed_up(tmp_path, lost):
    backup = Backup(tmp_path, encrypted=True)
    shutil.copytree(lost.backup.directory, backup.directory, dirs_exist_ok=True)
    shutil.copy(lost.backup.key_file, backup.key_file)
    with restored(backup, tmp_path / "first", *lost.flags, settings=backup.flags()) as ([node], _):
        [offset], schema = write(node, ORDERS, "first"), register(node, "First")
        history = ask(node, "backup", "now")["history"]
    assert "--history" in recover(backup, tmp_path / "new", "--yes", status=1).stderr
    with restored(backup, tmp_path / "second", *lost.flags) as ([node], _):
        assert write(node, ORDERS, "second")[0] > offset + 10**9
        assert register(node, "Second") > schema
    with restored(backup, tmp_path / "third", "--history", history) as ([node], _):
        assert [it["offset"] for it in node.read(ORDERS, offset="start")] == [1, 2, offset]


def test_unsuitable_directories_are_not_changed(tmp_path, lost):
    recover(lost.backup, tmp_path / "used", "--yes")
    (tmp_path / "small").mkdir()
    before = files_in(tmp_path)
    for new, reason in [
        (tmp_path / "used", "already has"),
        (tmp_path, "small"),
        (lost.backup.directory / "new", "in the backup"),
    ]:
        assert reason in recover(lost.backup, new, "--yes", status=1).stderr
    assert "cannot be used with" in recover(lost.backup, tmp_path / "new", tmp_path / "used", "--yes", status=2).stderr
    assert "orders" in recover(lost.backup, tmp_path / "new", "--yes", "--dry-run").stdout
    with small_disk(tmp_path / "small") as disk:
        assert "are free" in recover(lost.backup, disk / "new", "--yes", status=1).stderr
        assert not (disk / "new").exists()
    assert files_in(tmp_path) == before


def back_up_large_topic(node, backup):
    """Returns its runs, ordered by their entries."""
    node.run("bench", "--topic", "large", "--records", "12000", "--batch-size", "100", "--verify", "false")
    node.run("backup", "now")
    runs = [path for path in backup.objects("data") if path.stat().st_size > 1 << 20]
    # An unencrypted run begins with the index of its first entry.
    return sorted(runs, key=lambda path: int.from_bytes(path.read_bytes()[:8], "little"))


@pytest.mark.slow
def test_an_interrupted_restore_keeps_its_point_and_its_download(tmp_path):
    backup, new = Backup(tmp_path), tmp_path / "new"
    with cluster(tmp_path, flags=[*backup.flags(), "--memory", "256MiB"]) as [node]:
        first, second, *_ = back_up_large_topic(node, backup)
        content = second.read_bytes()
        second.unlink()
        recover(backup, new, "--dry-run")
        assert second.name in recover(backup, new, "--yes", status=1).stderr
        second.write_bytes(content)
        node.create("later")
        later = ask(node, "backup", "now")["point"]
    assert "has not finished" in node.run("serve", "--data-dir", new, "--listen", node.kafka, "--http", "off", status=1).stderr
    assert "another point" in recover(backup, new, "--yes", "--point", later, status=1).stderr
    first.unlink()
    downloaded = max(new.rglob("*.log"), key=lambda path: path.stat().st_size).stat().st_ino
    with restored(backup, tmp_path) as ([node], topics):
        assert "later" not in topics
        assert node.run("consume", "large", "-o", "start", "-e", "-f", "%o\\n").stdout.split() == list(map(str, range(12000)))
        assert downloaded in [path.stat().st_ino for path in node.directory.glob("data/topics/large-0/*.log")]


@pytest.mark.slow
def test_a_lost_object_costs_only_its_topic(tmp_path):
    backup, new = Backup(tmp_path), tmp_path / "new"
    with cluster(tmp_path, flags=[*backup.flags(), "--memory", "256MiB"]) as [node]:
        write(node, node.create("orders"), "kept")
        _, second, *_ = back_up_large_topic(node, backup)
    second.unlink()
    assert "--skip-records large" in backup.run("backup", "verify", status=1).stderr
    assert "--skip-records large" in recover(backup, new, "--yes", status=1).stderr
    assert '"typo"' in recover(backup, new, "--yes", "--skip-records", "typo", status=1).stderr
    with restored(backup, tmp_path, "--skip-records", "large") as ([node], _):
        assert write(node, "topics/large/records", "new")[0] > 12000
        for topic, value in ("orders", "kept"), ("large", "new"):
            assert node.run("consume", topic, "-o", "start", "-e", "-f", "%s").stdout == value


@pytest.mark.slow
def test_more_partitions_than_file_descriptors(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("wide", 150), [{"partition": it, "value": "a"} for it in range(150)])
        node.run("backup", "now")
        node.kill()
        shutil.rmtree(node.directory / "data")
        command = [BINARY, "cluster", "recover", "--from", backup.url, "--data-dir", node.directory / "data", "--yes"]
        subprocess.run(
            command, check=True, timeout=120, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
        )
        assert len(node.start().ready().read("topics/wide/records", offset="start")) == 150


@pytest.mark.long
def test_a_partial_point_is_used_only_on_request(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, 3, backup.flags()) as nodes:
        nodes[0].run("topic", "create", "orders", "-r", "1")
        write(nodes[0], ORDERS, "a")
        nodes[0].run("backup", "now")
        write(nodes[0], ORDERS, "lost")
        commit(nodes[0], "ahead", "orders", 2)
        other, _, host = sorted(nodes, key=lambda it: (it.directory / "data/topics/orders-0").exists())
        host.kill()
        eventually("a partial point", lambda: "partial" in str(other.run("backup", "now", status=1)))
    assert json.loads(recover(backup, tmp_path / "new", "--dry-run", "--json").stdout)["backup"]["complete"]
    with restored(backup, tmp_path, "--allow-partial", "--no-offset-gap") as ([node], topics):
        assert "may lack" in topics["orders"]["notes"][0]
        assert values(node.read(ORDERS, offset="start")) == ["a"]
        assert committed(node, "ahead") == 1


def create_table(node, name, batches):
    path = node.create(name, configs={"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0})
    overwrite(node, name, batches)
    return path


def overwrite(node, name, batches):
    """Leaves them in a full segment."""
    producer = Producer({**kafka_settings(node), "batch.num.messages": 1, "log_level": 0})
    for number in range(batches):
        producer.produce(name, str(number), key="key")
    assert producer.flush(60) == 0
    node.call("PATCH", f"topics/{name}/configs", {"segment.ms": 1000})
    segments = (node.directory / f"data/topics/{name}-0").glob
    last = max(segments("*.log"))
    eventually(
        "a roll", lambda: node.append(f"topics/{name}/records", [{"key": "roll", "value": ""}]) and max(segments("*.log")) > last
    )


def versions(node, path):
    return len(node.read(path, offset="start", key="key"))


@pytest.mark.long
def test_a_compacted_log_stays_small_and_waits_for_the_operator(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path) as [node]:
        table = create_table(node, "table", 3000)
        eventually("the compaction", lambda: versions(node, table) == 1)
        node.stop()
        node.start(*backup.flags()).ready().run("backup", "now")
    with restored(backup, tmp_path) as ([node], _):
        assert sum(it.stat().st_size for it in sorted(node.directory.glob("data/topics/table-0/*.log"))[:-1]) < 30_000
        overwrite(node, "table", 10)
        for name in ("first-round", "second-round"):
            witness = create_table(node, name, 10)
            eventually("the compaction of a new topic", lambda witness=witness: versions(node, witness) == 1)
        assert versions(node, table) == 11
        node.run("backup", "resume-expiry", "--yes")
        eventually("the resumed compaction", lambda: versions(node, table) == 1)
