"""Backups to stores that fail."""

import shutil
import threading

import pytest
from backups import Backup, use_s3
from brokers import Node, cluster, eventually
from faulty_s3 import IGNORE_CONDITION, LOSE_RESPONSE, error, faulty_s3


@pytest.fixture
def store(monkeypatch):
    with faulty_s3() as server:
        use_s3(monkeypatch, server.server_port)
        yield server


@pytest.fixture
def backup(tmp_path, store):
    return Backup(tmp_path, encrypted=True, url="s3://bucket/some/prefix")


def fails_with(node, text):
    assert text in node.run("backup", "now", status=1).stderr


def test_refusals_name_their_cause_and_stop_no_producer(tmp_path, store, backup):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        path = node.create("t")
        for fault, text in [
            (error(404, "NoSuchBucket"), "the bucket does not exist"),
            (error(403, "SignatureDoesNotMatch"), "the credentials are wrong"),
            (error(400, "AuthorizationHeaderMalformed"), "AWS_REGION"),
            (IGNORE_CONDITION, "conditional writes"),
        ]:
            store.fault = lambda *_, fault=fault: fault
            fails_with(node, text)
            node.append(path, [{"value": "a confidential record"}])
        store.fault = lambda *_: None
        node.run("backup", "now")
    backup.run("backup", "verify")
    assert not any(b"confidential" in content for content in store.objects.values())


@pytest.mark.parametrize("fault", [LOSE_RESPONSE, error(503, "SlowDown"), error(409, "ConditionalRequestConflict")])
def test_a_write_that_fails_once_is_repeated(tmp_path, store, backup, fault):
    store.fault = lambda *request: fault if request[0] == "PUT" and store.requests.count(request) == 1 else None
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v"}])
        node.run("backup", "now")
        assert "cannot write" not in (node.directory / "log").read_text()
    backup.run("backup", "verify")


def test_a_store_that_hangs_stops_neither_deletions_nor_the_shutdown(tmp_path, store, backup):
    released = threading.Event()
    try:
        with cluster(tmp_path, flags=backup.flags()) as [node]:
            store.fault = lambda *_: released.wait() and LOSE_RESPONSE
            node.append(node.create("t"), [{"value": "v"}])
            node.run("topic", "delete", "t")
            assert "records that the backup may lack" in (node.directory / "log").read_text()
            node.stop()
    finally:
        released.set()


def test_requests_follow_neither_the_partitions_nor_the_old_records(tmp_path, store, backup):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        path = node.create("t", 100)
        node.append(path, [{"key": str(key), "value": "v" * 1000} for key in range(500)])
        node.run("backup", "now")
        before = set(store.objects)
        node.append(path, [{"key": str(key), "value": "v"} for key in range(500)])
        node.run("backup", "now")
    sizes = [len(content) for key, content in store.objects.items() if key not in before]
    assert len(sizes) == 2 and sum(sizes) < 50_000


def test_a_removed_object_is_uploaded_again_and_old_points_expire(tmp_path, store, backup):
    def runs():
        return [key for key, content in store.objects.copy().items() if len(content) > 500_000]

    with cluster(tmp_path, flags=[*backup.flags("100ms"), "--backup-retention", "1s"]) as [node]:
        node.append(node.create("t"), [{"value": "v" * 600_000}])
        node.run("backup", "now")
        with store.lock:
            del store.objects[runs()[0]]
        eventually("another upload", runs)
        node.run("backup", "now")
        last = max(key for key in store.objects.copy() if "/points/" in key)
        eventually("the expiry", lambda: last not in store.objects)
    backup.run("backup", "verify")


def test_an_older_copy_of_a_directory_changes_nothing_in_the_history(tmp_path):
    backup = Backup(tmp_path)
    copy = Node(tmp_path / "copy", backup.flags())
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
        node.stop()
        shutil.copytree(node.directory / "data", copy.directory / "data")
        node.start().ready().run("backup", "now")
        before = backup.objects("*")
        try:
            fails_with(copy.start().ready(), "this cluster has not written point")
        finally:
            copy.kill()
        assert backup.objects("*") == before
        node.run("backup", "now")


def test_the_shutdown_of_a_single_node_writes_a_last_point(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
        node.append(node.create("t"), [{"value": "the last record"}])
        node.stop()
        assert "add --backup to continue" not in (node.directory / "log").read_text()
        node.flags = []
        assert "add --backup to continue" in (node.start().ready().directory / "log").read_text()
    assert len(backup.objects("points")) == len(backup.objects("data"))
    assert b"the last record" in backup.objects("data")[-1].read_bytes()
