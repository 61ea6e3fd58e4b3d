"""Restores and the backup commands with tiered topics, of whose older records the store has the only copy."""

import json
import secrets
import shutil

import pytest
from confluent_kafka import Producer, ShareConsumer

from tests.harness.backups import Backup, recover, restored, use_s3
from tests.harness.clusters import cluster, confirm_new, healthy, known_to_all, metadata_leader
from tests.harness.faulty_s3 import error, faulty_s3
from tests.harness.marks import slow
from tests.harness.nodes import ask, kafka_settings
from tests.harness.records import commit, committed, contents, send, transactional, values, write
from tests.harness.tiered_topics import evictable_bytes
from tests.harness.waiting import eventually

TIERED = {"remote.storage.enable": "true", "segment.bytes": str(1 << 20), "local.retention.bytes": "1"}
RECORD_BYTES = 100_000
COUNT = 40


def flags(backup):
    """Nothing expires until a test calls `forget_the_past`."""
    return [*backup.flags(), "--backup-retention", "none"]


def fill(node, topic="orders"):
    """Creates a topic, and returns its values once the first ones are only in the store."""
    path = node.create(topic, configs=TIERED)
    texts = [f"{number} {secrets.token_hex(RECORD_BYTES // 2)}" for number in range(COUNT)]
    for text in texts:
        write(node, path, text)
    evict(node, topic)
    return texts


def local_bytes(directory, topic):
    return sum(path.stat().st_size for path in directory.glob(f"topics/{topic}*/**/*.log"))


def evict(node, topic):
    def is_evicted():
        node.run("backup", "now")
        return local_bytes(node.directory / "data", topic) < COUNT * RECORD_BYTES / 2

    eventually("the eviction", is_evicted)


def read(node, topic="orders"):
    return values(node.read(f"topics/{topic}/records", offset="start"))


def tier_objects(backup):
    return set(backup.objects("tier"))


def forget_the_past(node, *key_flags):
    """Lets all earlier points expire. A chain expires as a whole, and only a short retention ends it early."""
    usual = node.flags
    node.stop()
    node.flags = [{"1h": "100ms", "none": "100ms"}.get(word, word) for word in usual]
    node.start().ready()
    for _ in range(4):
        node.run("backup", "now")
    node.stop()
    node.flags = usual
    node.start().ready()
    node.run("backup", "now")
    node.run("backup", "prune", "--older-than", "1ms", "--yes", *key_flags)


def delete_history(backup, history, *words, status=0):
    return backup.run("backup", "delete", "--history", history, "--yes", *words, status=status)


@pytest.mark.parametrize("size", [1, slow(2)])
def test_a_restored_cluster_keeps_its_records_while_the_old_one_deletes_them(tmp_path, size):
    backup = Backup(tmp_path, encrypted=True)
    with cluster(tmp_path, flags=flags(backup)) as [old]:
        texts = fill(old)
        old.run("topic", "trim", "orders", "--to", "3")
        commit(old, "behind", "orders", 5)
        commit(old, "done", "orders", COUNT)
        history = ask(old, "backup", "now")["history"]
        plan = recover(backup, tmp_path / "new", "--dry-run").stdout
        assert "in tiers stay in the backup" in plan

        report = json.loads(recover(backup, tmp_path / "unused", "--yes", "--json", "--read-only").stdout)
        assert report["backup"]["bytes"] < COUNT * RECORD_BYTES / 2 < report["backup"]["tier_bytes"]
        assert len(list(backup.directory.iterdir())) == 1

        with restored(backup, tmp_path, size=size, settings=flags(backup)) as (nodes, partitions):
            new, planned = nodes[0], partitions["orders"]
            assert (planned["start_offset"], planned["end_offset"]) == (3, COUNT)
            assert ask(new, "backup", "resume-expiry", "--dry-run")["topics"] == ["orders"]
            old.run("topic", "delete", "orders", "--yes")
            forget_the_past(old, *backup.key_flags)
            assert read(new) == texts[3:]
            assert (committed(new, "behind"), committed(new, "done")) == (5, planned["next_offset"])
            assert write(new, "topics/orders/records", "new") == [planned["next_offset"]]
            assert ask(new, "backup", "now")["history"] != history
            new.run("backup", "verify", *backup.key_flags)

            old.stop()
            deleted = json.loads(delete_history(backup, history, "--idle-for", "1ms", "--json").stdout)
            assert deleted["borrowed_objects"] > 0
            assert read(new) == [*texts[3:], "new"]
            new.run("backup", "verify", *backup.key_flags)


@pytest.mark.slow
def test_the_mark_of_a_restored_cluster_protects_it_before_its_first_start(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        fill(node)
        assert f"--backup {backup.url}" in recover(backup, tmp_path / "new", "--yes").stdout
        backup.run("backup", "verify")
        objects = tier_objects(backup)
        node.run("topic", "delete", "orders", "--yes")
        forget_the_past(node)
        assert tier_objects(backup) == objects

        listed = json.loads(backup.run("backup", "list", "--json").stdout)
        [borrower] = listed["histories_without_points"]
        assert "--abandoned" in delete_history(backup, borrower, status=1).stderr
        delete_history(backup, borrower, "--abandoned")
        assert not (backup.directory / borrower).exists()
        forget_the_past(node)
        assert not tier_objects(backup)


def test_a_trim_and_a_deletion_are_undone(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        texts = fill(node)
        write(node, "topics/orders/records", "after the tier")
        commit(node, "behind", "orders", 2)
        point = str(ask(node, "backup", "now")["point"])
        node.run("topic", "trim", "orders", "--to", "30")
        plan = ask(node, "topic", "restore", "orders", "--point", point, "--as", "untrimmed", "--groups")
        assert plan["bytes"] < COUNT * RECORD_BYTES / 2 < plan["tier_bytes"]
        assert read(node, "untrimmed") == [*texts, "after the tier"]
        offsets = node.get("groups/behind/offsets")["offsets"]
        assert {entry["topic"]: entry["offset"] for entry in offsets}["untrimmed"] == 2

        node.run("topic", "delete", "orders", "--yes")
        assert not ask(node, "topic", "restore", "orders")["warnings"]
        forget_the_past(node)
        assert read(node) == [*texts[30:], "after the tier"]
        assert read(node, "untrimmed") == [*texts, "after the tier"]
        assert write(node, "topics/orders/records", "new") == [COUNT + 1]
        node.run("backup", "verify")

        node.run("topic", "delete", "orders", "untrimmed", "--yes")
        forget_the_past(node)
        assert not tier_objects(backup)


@pytest.mark.slow
def test_health_names_a_missing_object_of_a_restored_topic(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        fill(node)
        node.run("topic", "delete", "orders", "--yes")
        node.run("backup", "now")
        for tier in backup.directory.glob("*/tier"):
            shutil.rmtree(tier)
        node.run("topic", "restore", "orders")
        node.run("backup", "now")
        eventually("the failure of health", lambda: "is missing" in node.run("cluster", "health", status=None).stdout)


@pytest.mark.slow
def test_a_share_group_continues_in_the_tier_of_a_restored_topic(tmp_path):
    def has_first_job(received):
        """librdkafka can hang if a worker is closed while it joins, so this one gets a job once its group has a start."""
        partitions = node.send("GET", "/v1/groups/workers").data.get("partitions", [])
        if not first_jobs and any(entry["committed"] for entry in partitions):
            first_jobs.extend(write(node, "topics/orders/records", "first job"))
        return received

    def work(topic, condition):
        received = []
        with ShareConsumer({**kafka_settings(node), "group.id": "workers", "log_level": 0}) as worker:
            worker.subscribe([topic])
            eventually("the jobs", lambda: received.extend(job.offset() for job in worker.poll(0.05)) or condition(received))
        return received

    backup, first_jobs = Backup(tmp_path), []
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        write(node, node.create("orders", configs=TIERED), "before the group")
        assert work("orders", has_first_job) == first_jobs
        for _ in range(COUNT):
            write(node, "topics/orders/records", secrets.token_hex(RECORD_BYTES // 2))
        evict(node, "orders")
        node.run("topic", "restore", "orders", "--as", "copy")
        # Only a further poll would have acknowledged the first job.
        assert work("copy", lambda received: len(received) > COUNT) == list(range(1, COUNT + 2))


@pytest.mark.slow
def test_restores_hide_aborted_and_open_transactions(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        node.create("orders", configs=TIERED)
        producer = transactional(node, "writer")
        for number in range(COUNT):
            assert not send(producer, "orders", secrets.token_bytes(RECORD_BYTES))
            (producer.commit_transaction if number % 2 else producer.abort_transaction)(60)
            producer.begin_transaction()
        evict(node, "orders")
        assert not send(producer, "orders", "open")
        [(_, _, expected)] = contents(node, "orders", isolation="read_committed")
        assert len(expected) == COUNT // 2
        node.run("backup", "now")

        node.run("topic", "restore", "orders", "--as", "copy")
        assert contents(node, "copy", isolation="read_committed")[0][2] == expected
        node.run("backup", "now")
    with restored(backup, tmp_path, settings=flags(backup)) as ([new], _):
        write(new, "topics/orders/records", "new")
        eventually("the abort", lambda: len(contents(new, "orders", isolation="read_committed")[0][2]) > len(expected))
        assert contents(new, "orders", isolation="read_committed")[0][2][:-1] == expected
        assert contents(new, "copy", isolation="read_committed")[0][2] == expected


@pytest.mark.slow
def test_a_topic_is_restored_from_the_history_of_another_cluster(tmp_path):
    backup = Backup(tmp_path)
    with (
        cluster(tmp_path / "old", flags=flags(backup)) as [old],
        cluster(tmp_path / "new", 3, flags(backup), is_awaited=False) as nodes,
    ):
        eventually("all nodes", lambda: nodes[0].send("GET", "/v1/cluster").data.get("nodes") == len(nodes))
        confirm_new(nodes)
        texts = fill(old)
        history = ask(old, "backup", "now")["history"]
        nodes[0].run("backup", "now")
        nodes[0].run("topic", "restore", "orders", "--history", history)
        old.run("topic", "delete", "orders", "--yes")
        forget_the_past(old)
        known_to_all(nodes, "orders")
        assert read(nodes[1]) == texts


@pytest.mark.slow
def test_a_new_history_with_a_new_key_borrows_the_tier(tmp_path):
    backup = Backup(tmp_path, encrypted=True)
    old_key, new_key = backup.key_file.read_text(), secrets.token_hex(32)
    (tmp_path / "old.key").write_text(old_key)
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        texts = fill(node)
        history = ask(node, "backup", "now")["history"]
        delete = ["backup", "delete", "--history", history, "--yes", "--backup-key-file", tmp_path / "old.key"]
        assert "writes this history" in node.run(*delete, "--idle-for", "1ms", "--abandoned", status=1).stderr

        node.stop()
        backup.key_file.write_bytes(f"\ufeff{new_key}\r\n\r\n{old_key}\r\n".encode())
        node.start().ready()
        node.run("backup", "restart", "--yes")
        node.run("backup", "now")
        assert read(node) == texts

        assert "--idle-for" in node.run(*delete, status=1).stderr
        objects = tier_objects(backup)
        assert ask(node, *delete, "--idle-for", "1ms")["borrowed_objects"] > 0
        assert tier_objects(backup) == objects and not (backup.directory / history / "points").exists()
        node.run("backup", "verify", *backup.key_flags)
        (tmp_path / "new.key").write_text(new_key)
        assert "key" in node.run("backup", "verify", "--backup-key-file", tmp_path / "new.key", status=1).stderr

        node.run("topic", "delete", "orders", "--yes")
        forget_the_past(node, *backup.key_flags)
        assert ask(node, *delete)["borrowed_objects"] == 0
        assert not (backup.directory / history).exists()


def test_the_only_copy_is_verified_and_not_deleted_by_mistake(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        fill(node)
        history = ask(node, "backup", "now")["history"]
    objects = tier_objects(backup)
    assert "--abandoned" in delete_history(backup, history, "--idle-for", "1ms", status=1).stderr
    delete_history(backup, history, "--idle-for", "1ms", "--abandoned", "--dry-run")
    assert json.loads(backup.run("backup", "verify", "--json").stdout)["tier_bytes"] > COUNT * RECORD_BYTES / 2

    largest = max(objects, key=lambda path: path.stat().st_size)
    largest.write_bytes(largest.read_bytes()[::-1])
    assert largest.name in backup.run("backup", "verify", status=1).stderr
    backup.objects("points")[-1].write_bytes(b"damaged")
    backup.run("backup", "prune", "--damaged", "--yes")
    backup.run("backup", "prune", "--older-than", "1ms", "--yes")
    assert tier_objects(backup) == objects

    delete_history(backup, history, "--idle-for", "0s", "--abandoned")
    assert not list(backup.directory.iterdir())


@pytest.mark.slow
def test_a_recovery_from_a_data_directory_keeps_the_tier(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        texts = fill(node)
        node.run("topic", "trim", "orders", "--to", "3")
        node.stop()
        (node.directory / "data").rename(tmp_path / "old")
        report = ask(node, "cluster", "recover", tmp_path / "old", "--data-dir", node.directory / "data", "--yes")
        assert [entry["start_offset"] for entry in report["partitions"] if entry["topic"] == "orders"] == [3]
        assert any(backup.url in note for note in report["notes"])
        node.start().ready()
        assert read(node) == texts[3:]
        node.run("backup", "now")
        node.run("backup", "verify")


@pytest.mark.slow
def test_a_new_location_needs_the_objects_of_the_tiers(tmp_path):
    backup, other = Backup(tmp_path / "first"), Backup(tmp_path / "second")
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        texts = fill(node)
        node.stop()
        node.flags = flags(other)
        node.start().ready()
        assert "tier" in node.run("backup", "now", status=1).stderr
        assert "tiered topics" in node.run("backup", "restart", "--yes", status=1).stderr
        assert not other.objects("points")

        shutil.copytree(backup.directory, other.directory, dirs_exist_ok=True)
        eventually("a point", lambda: node.run("backup", "now", status=None).returncode == 0)
        assert read(node) == texts


@pytest.mark.slow
def test_a_lost_store_is_replaced_at_another_location_after_tiering_is_turned_off(tmp_path):
    backup, other = Backup(tmp_path / "first"), Backup(tmp_path / "second")
    with cluster(tmp_path, flags=flags(backup)) as [node]:
        texts = fill(node) + ["last"]
        write(node, "topics/orders/records", "last")
        node.stop()
        node.flags = flags(other)
        assert "backup restart --store-lost" in node.start().ready().run("backup", "now", status=1).stderr
        # The command must also wait if it deletes no record.
        [state] = node.get("topics/orders")["partition_states"]
        node.run("topic", "trim", "orders", "--to", str(state["local_start_offset"]))
        node.run("topic", "alter-config", "orders", "-c", "remote.storage.enable=false", "--yes")
        node.run("backup", "now")
        other.run("backup", "verify")
        node.run("topic", "alter-config", "orders", "-c", "remote.storage.enable=true")
        node.run("backup", "now")
        healthy([node])
        assert read(node) == texts[state["local_start_offset"] :]


@pytest.mark.slow
def test_nodes_that_do_not_share_their_store_evict_nothing(tmp_path, monkeypatch):
    def restart_others(server):
        use_s3(monkeypatch, server.server_port)
        for node in others:
            node.restart()

    def check_all_records_are_local():
        for _ in range(2):
            writer.run("backup", "now", status=None)
        eventually("the report", lambda: "same bucket" in writer.run("cluster", "health", status=None).stdout)
        assert eventually("the status of the partition", lambda: evictable_bytes(writer, "orders")) == [0]
        assert local_bytes(writer.directory / "data", "orders") > COUNT * RECORD_BYTES

    backup = Backup(tmp_path, url="s3://bucket/prefix")
    with faulty_s3() as shared, faulty_s3() as empty:
        use_s3(monkeypatch, shared.server_port)
        with cluster(tmp_path, 3, flags(backup)) as nodes:
            # The uploads of other nodes would fail, so the node that writes the points leads the partition.
            writer_id = metadata_leader(nodes)
            writer = nodes[writer_id - 1]
            others = [node for node in nodes if node is not writer]
            path = writer.create("orders", replication_factor=1, configs=TIERED)
            known_to_all(nodes, "orders")
            writer.run("topic", "move", "orders", "-p", "0", "--to", str(writer_id))
            for _ in range(2):
                eventually("a point", lambda: writer.run("backup", "now", status=None).returncode == 0)
            restart_others(empty)
            texts = [secrets.token_hex(RECORD_BYTES // 2) for _ in range(COUNT)]
            for text in texts:
                write(writer, path, text)
            check_all_records_are_local()
            # The doubt is not stored.
            writer.kill()
            use_s3(monkeypatch, shared.server_port)
            writer.start().ready()
            check_all_records_are_local()

            restart_others(shared)
            eventually("a point", lambda: writer.run("backup", "now", status=None).returncode == 0)
            evict(writer, "orders")
            assert read(writer) == texts
            healthy(nodes)


@pytest.mark.slow
def test_a_restore_from_s3_needs_its_mark_and_its_point(tmp_path, monkeypatch):
    def lose_points(method, key):
        if method == "PUT" and "/borrowed/" in key:
            for name in [name for name in server.objects if "/points/" in name]:
                del server.objects[name]

    backup = Backup(tmp_path, url="s3://bucket/prefix")
    # Its object is larger than any of a backup without tiers.
    large = secrets.token_bytes(20 << 20)
    with faulty_s3() as server:
        use_s3(monkeypatch, server.server_port)
        with cluster(tmp_path, flags=flags(backup)) as [node]:
            node.create("orders", configs=TIERED | {"max.message.bytes": str(32 << 20)})
            assert not send(Producer(kafka_settings(node) | {"message.max.bytes": 32 << 20}), "orders", large, "small")
            evict(node, "orders")
            assert [record[-1] for record in contents(node, "orders")[0][2]] == [large, b"small"]
        assert json.loads(backup.run("backup", "verify", "--json").stdout)["tier_bytes"] > len(large)

        server.fault = lambda method, _: error(403, "AccessDenied") if method == "PUT" else None
        assert "--read-only" in recover(backup, tmp_path / "trial", "--yes", status=1).stderr
        assert not (tmp_path / "trial/meta.json").exists()
        assert "nothing protects" in recover(backup, tmp_path / "trial", "--yes", "--read-only").stderr

        server.fault = lose_points
        assert "has expired" in recover(backup, tmp_path / "new", "--yes", status=1).stderr
        assert not (tmp_path / "new/meta.json").exists()

        [lender], [borrower] = ({key.split("/")[1] for key in server.objects if part in key} for part in ("/tier/", "/borrowed/"))
        assert borrower in backup.run("backup", "list", status=1).stderr
        assert "keeping" in delete_history(backup, lender, "--abandoned").stdout
        delete_history(backup, borrower, "--abandoned")
        delete_history(backup, lender)
        assert not server.objects
