"""Backups to stores that fail."""

import json
import os
import shutil
import subprocess
import threading
import time
from pathlib import Path

import pytest

from tests.harness.backups import Backup, restored, use_s3
from tests.harness.clusters import cluster, healthy
from tests.harness.disks import small_disk
from tests.harness.faulty_s3 import CUT_RESPONSE, IGNORE_CONDITION, LOSE_RESPONSE, error, faulty_s3
from tests.harness.nodes import Node, supervised, wait_for_log
from tests.harness.programs import BINARY
from tests.harness.records import values
from tests.harness.waiting import eventually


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
            ((301, b"", {"x-amz-bucket-region": "eu-west-3"}), "the region eu-west-3"),
            (error(402, "PaymentRequired", "pay your bill"), "pay your bill"),
            (error(400, "IncompleteBody"), "the store may be full"),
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
        assert "cannot write" not in node.log()
    backup.run("backup", "verify")


def test_a_store_that_hangs_stops_neither_deletions_nor_the_shutdown(tmp_path, store, backup):
    released = threading.Event()
    try:
        with cluster(tmp_path, flags=backup.flags()) as [node]:
            store.fault = lambda *_: released.wait() and LOSE_RESPONSE
            node.append(node.create("t"), [{"value": "v"}])
            node.run("topic", "delete", "t")
            wait_for_log(node, "records that the backup may lack")
            node.process.terminate()
            assert node.process.wait(60) == 1
            assert "the backup may lack the latest records" in node.log()
    finally:
        released.set()


@pytest.mark.slow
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
        with supervised(copy):
            fails_with(copy.start().ready(), "this cluster has not written point")
        assert backup.objects("*") == before
        node.run("backup", "now")


def test_the_shutdown_of_a_single_node_writes_a_last_point(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
        node.append(node.create("t"), [{"value": "the last record"}])
        node.stop()
        assert "add --backup to continue" not in node.log()
        node.flags = []
        wait_for_log(node.start().ready(), "add --backup to continue")
    assert len(backup.objects("points")) == len(backup.objects("data"))
    assert b"the last record" in backup.objects("data")[-1].read_bytes()


def checks(backup, status):
    report = json.loads(backup.run("backup", "check", "--json", status=status).stdout)
    return {check["name"]: check["error"] for check in report["checks"] if not check["ok"]}


def test_check_names_what_the_store_lacks_and_leaves_nothing(tmp_path, store, backup):
    directory = Backup(tmp_path / "directory")
    assert checks(backup, 0) == checks(directory, 0) == {}
    assert not store.objects and not list(directory.directory.iterdir())
    denied = error(403, "AccessDenied")
    for fault, lacking in [
        (lambda method, key: IGNORE_CONDITION, {"conditional-write"}),
        (lambda method, key: denied if method in {"POST", "DELETE"} else None, {"delete"}),
        (lambda method, key: denied if method == "POST" else None, set()),
        (lambda method, key: denied if method == "GET" and key else None, {"read"}),
        (lambda method, key: denied if method == "GET" and key and key not in store.objects else None, {"read"}),
        (lambda method, key: denied if method == "GET" and not key else None, {"list", "list-histories"}),
    ]:
        store.fault = fault
        assert set(checks(backup, 1 if lacking else 0)) == lacking


def test_check_passes_a_read_only_store_only_with_an_intact_point(tmp_path, store, backup):
    def deny_changes(method, _):
        return None if method == "GET" else error(403, "AccessDenied")

    store.fault = deny_changes
    assert "no restore point" in backup.run("backup", "check", status=1).stderr
    store.fault = lambda *_: None
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
    store.fault = deny_changes
    checked = backup.run("backup", "check")
    assert "verified point" in checked.stdout and "can hold a backup" not in checked.stdout
    assert "could not be tried" in checked.stderr
    report = json.loads(backup.run("backup", "check", "--json").stdout)
    assert report["ok"] and report["read_only"]
    store.fault = lambda method, _: error(400, "QuotaExceeded") if method == "PUT" else None
    backup.run("backup", "check", status=1)
    store.fault = deny_changes
    store.objects = {key: b"damaged" if "/data/" in key else content for key, content in store.objects.items()}
    backup.run("backup", "check", status=1)


def test_check_passes_a_directory_that_is_mounted_read_only(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
    script = 'mount --bind -o ro "$0" "$0" && exec "$1" backup check --from "$0"'
    command = ["unshare", *(["--map-root-user"] if os.getuid() else []), "--mount", "sh", "-c", script, backup.directory, BINARY]
    checked = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert checked.returncode == 0 and "could not be tried" in checked.stderr, checked


@pytest.mark.slow
def test_store_that_ignores_conditions_gets_no_point_and_keeps_those_that_it_has(tmp_path, store, backup):
    def points():
        return {key: content for key, content in store.objects.copy().items() if "/points/" in key}

    def check_is_rejected():
        before = points()
        fails_with(node, "conditional writes")
        eventually("the failure of health", lambda: "conditional writes" in str(node.get("cluster")["problems"]))
        assert points() == before and set(checks(backup, 1)) == {"conditional-write"}

    store.fault = lambda *_: IGNORE_CONDITION
    with cluster(tmp_path, flags=backup.flags("1s"), is_awaited=False) as [node]:
        node.ready().append(node.create("t"), [{"value": "v"}])
        check_is_rejected()
        assert not points()
        store.fault = lambda *_: None
        node.run("backup", "now")
        node.stop()
        store.fault = lambda *_: IGNORE_CONDITION
        node.start().ready()
        check_is_rejected()
    backup.run("backup", "verify")


@pytest.mark.parametrize("needs_checksums", [True, False])
def test_stores_that_need_or_reject_checksums_work(store, backup, needs_checksums):
    def check_headers(method, headers):
        is_wrong = method in {"PUT", "POST"} and ("x-amz-checksum-sha256" in headers) != needs_checksums
        return error(400, "InvalidRequest") if is_wrong else None

    store.check_headers = check_headers
    assert checks(backup, 0) == {} and not store.objects
    assert store.requests.count(next(request for request in store.requests if request[1].endswith("/2"))) == 1


@pytest.mark.slow
def test_foreign_keys_are_ignored_and_status_has_the_size(tmp_path, store, backup):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v" * 50_000}])
        history = json.loads(node.run("backup", "now", "--json").stdout)["history"]
        size = sum(map(len, store.objects.values()))
        for key in ["/notes", "../x/y", f"{history}/points//9", f"{history}/data/./x", f"{history}/points/x/000000000999"]:
            store.objects[f"some/prefix/{key}"] = b""
        node.run("backup", "now")
        node.restart()
        stored = eventually("the size", lambda: json.loads(node.run("backup", "status", "--json").stdout)["stored_bytes"])
        assert size < stored < size + 20_000
    backup.run("backup", "verify")
    backup.run("backup", "prune", "--older-than", "0s", "--yes")


def test_a_damaged_point_stops_nothing_and_can_be_removed(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v"}])
        node.run("backup", "now")
        node.stop()
        damaged = backup.objects("points")[-1]
        damaged.write_bytes(b"")
        assert "the newest point is damaged" in backup.run("backup", "prune", "--damaged", "--yes").stderr
        node.start().ready().run("backup", "now")
        eventually("the report", lambda: b"prune --damaged" in node.send("GET", "/v1/cluster").body)
        node.run("topic", "restore", "t", "--as", "copy")
        removed = json.loads(backup.run("backup", "prune", "--damaged", "--yes", "--json").stdout)
        assert removed["damaged_points"] == [int(damaged.name)] and not damaged.exists()
        node.run("backup", "now")
        healthy([node])


@pytest.mark.slow
def test_the_part_of_a_log_before_a_corrupt_batch_is_stored_once(tmp_path):
    backup = Backup(tmp_path)
    written = [f"{number}:" + "v" * 100_000 for number in range(40)]
    with cluster(tmp_path) as [node]:
        path = node.create("t")
        for value in written:
            node.append(path, [{"value": value}])
        node.stop()
        for segment in node.directory.glob("data/topics/t-0/*.log"):
            segment.write_bytes(segment.read_bytes().replace(b"37:v", b"37:w"))
        node.start(*backup.flags()).ready()
        for _ in range(3):
            fails_with(node, "cannot read t/0")
        assert sum(path.stat().st_size for path in backup.objects("data")) < 4_000_000
        node.run("topic", "restore", "t", "--as", "copy", "--allow-partial")
        assert values(node.read("topics/copy/records", offset="start")) == written[:37]


@pytest.mark.slow
def test_a_backup_on_the_data_disk_leaves_room_for_records(tmp_path):
    with small_disk(tmp_path, "size=32m") as disk:
        backup = Backup(disk)
        with cluster(disk, flags=backup.flags()) as [node]:
            path = node.create("t")
            for _ in range(40):
                node.append(path, [{"value": "v" * 900_000}])
                node.run("topic", "empty", "t", "--yes")
            for _ in range(3):
                node.append(path, [{"value": "v" * 900_000}])
            fails_with(node, "the disk of the data directory")


@pytest.mark.slow
def test_each_deletion_without_a_point_is_logged_with_its_topic(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
        backup.directory.rename(tmp_path / "away")
        for topic, command in [("first", "delete"), ("second", "empty"), ("third", "delete")]:
            node.append(node.create(topic), [{"value": "v"}])
            node.run("topic", command, topic, "--yes")
            wait_for_log(node, f'may lack.*topic="{topic}"')


@pytest.mark.slow
def test_a_mark_of_root_belongs_to_the_owner_of_the_history(tmp_path):
    assert os.geteuid() == 0, "only root can write for another user; run this test as root"
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
    [history] = backup.directory.iterdir()
    os.chown(history, 65534, 65534)
    subprocess.run([BINARY, "backup", "keep", "--from", backup.url], umask=0o077, check=True)
    assert {path.stat().st_uid for path in [history / "kept", *backup.objects("kept")]} == {65534}


@pytest.mark.long
def test_the_plan_of_a_restore_does_not_grow_with_the_points(tmp_path, store, backup):
    def requests_of_a_plan(points):
        while json.loads(node.run("backup", "now", "--json").stdout)["point"] < points:
            pass
        store.requests.clear()
        node.run("topic", "restore", "t", "--as", "copy", "--dry-run")
        return len(store.requests)

    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v" * 1000}])
        assert node.send("POST", "/subjects/t-value/versions", {"schema": '"string"'}).status == 200
        assert max(requests_of_a_plan(points) for points in [119, 600, 1463]) < 150


@pytest.mark.slow
def test_a_download_continues_where_it_was_cut_off(tmp_path, store, backup):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v" * 900_000}])
        node.run("backup", "now")
        store.fault = lambda method, key: CUT_RESPONSE if method == "GET" and key in store.objects else None
        node.run("topic", "restore", "t", "--as", "copy")
        assert values(node.read("topics/copy/records", offset="start")) == ["v" * 900_000]


@pytest.mark.slow
def test_a_small_restore_does_not_wait_for_a_large_one(tmp_path, store, backup):
    released = threading.Event()
    try:
        with cluster(tmp_path, flags=backup.flags()) as [node]:
            node.append(node.create("small"), [{"value": "v"}])
            # The point of the start could otherwise put a large record into a pack, which each plan reads.
            node.run("backup", "now")
            path = node.create("large")
            for _ in range(8):
                node.append(path, [{"value": "v" * 900_000}])
            node.run("backup", "now")
            runs = {key for key, content in store.objects.items() if len(content) > 800_000}
            store.fault = lambda method, key: key in runs and released.wait() and None
            store.requests.clear()
            node.run("topic", "restore", "large", "--as", "a-large", "--no-wait")
            eventually("the download", lambda: any(key in runs for _, key in store.requests))
            node.run("topic", "restore", "small", "--as", "b-small")
    finally:
        released.set()


def test_a_backup_of_an_earlier_release_is_continued_expired_and_restored(tmp_path, old_binary):
    def add(value):
        node.append(path, [{"value": value}])
        written.append(value)
        return json.loads(node.run("backup", "now", "--json").stdout)

    backup, written = Backup(tmp_path, encrypted=True), []
    with cluster(tmp_path, flags=backup.flags(), binary=old_binary) as [node]:
        path = node.create("t")
        old = [add(str(number) * size) for number, size in enumerate([10, 900_000, 10])]
        backup.run("backup", "keep", "--point", old[0]["point"])
        node.restart(BINARY).run("topic", "restore", "t", "--as", "before", "--point", str(old[1]["point"]))
        assert values(node.read("topics/before/records", offset="start")) == written[:2]
        assert add("continued")["history"] == old[0]["history"]
        node.stop()
        node.flags = backup.flags("1s")
        node.start("--backup-retention", "1s").ready()
        last_old = backup.objects("points")[-1]
        eventually("the expiry", lambda: add("later") and not last_old.exists())
        backup.run("backup", "verify", "--point", old[0]["point"])
        subprocess.run([old_binary, "backup", "verify", "--from", backup.url, *backup.key_flags], check=True)
    with restored(backup, tmp_path, is_awaited=False) as ([node], _):
        assert values(node.read(path, offset="start")) == written


def test_no_point_builds_on_one_that_is_gone(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        for _ in range(2):
            node.run("backup", "now")
        backup.objects("points")[-2].unlink()
        node.run("backup", "now")
        backup.run("backup", "verify")


@pytest.mark.slow
def test_a_404_of_a_proxy_is_no_missing_object(tmp_path, store, backup):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
    before = dict(store.objects)
    store.fault = lambda method, key: (404, b"page not found", {}) if key.endswith("/points/000000000001") else None
    assert "404" in backup.run("backup", "prune", "--damaged", "--yes", status=1).stderr
    assert store.objects == before


@pytest.mark.slow
def test_objects_shrink_if_the_store_rejects_large_ones(tmp_path, store, backup):
    store.check_headers = lambda _, headers: (413, b"", {}) if int(headers.get("Content-Length", 0)) > 1 << 20 else None
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        path = node.create("t")
        for _ in range(12):
            node.append(path, [{"value": "v" * 300_000}])
        eventually("a point", lambda: subprocess.run([BINARY, "backup", "now", "-b", node.kafka]).returncode == 0)
    backup.run("backup", "verify")


@pytest.mark.slow
@pytest.mark.parametrize("harm", [Path.unlink, lambda path: path.write_bytes(b"")])
def test_the_last_intact_point_stays_if_a_later_one_has_lost_an_object(tmp_path, harm):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        intact = json.loads(node.run("backup", "now", "--json").stdout)["point"]
        node.append(node.create("t"), [{"value": "v" * 50_000}])
        # The last point begins a chain.
        while json.loads(node.run("backup", "now", "--json").stdout)["point"] < 61:
            pass
    harm(max(backup.objects("data"), key=lambda path: path.stat().st_size))
    assert "is damaged" in backup.run("backup", "prune", "--older-than", "0s", "--yes").stderr
    backup.run("backup", "verify", "--point", intact)
    removed = json.loads(backup.run("backup", "prune", "--damaged", "--yes", "--json").stdout)
    assert removed["damaged_points"] == list(range(intact + 1, 61))


@pytest.mark.slow
def test_a_kept_point_that_is_missing_is_reported_and_keeps_its_objects(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=[*backup.flags("200ms"), "--backup-retention", "2s"]) as [node]:
        node.append(node.create("t"), [{"value": "v"}])
        node.run("backup", "now")
        number = json.loads(node.run("backup", "keep", "--json").stdout)["point"]
        node.run("topic", "delete", "t")
        later = json.loads(node.run("backup", "now", "--json").stdout)["point"] + 5
        point = next(path for path in backup.objects("points") if int(path.name) == number)
        point.rename(tmp_path / "point")
        eventually("the expiry", lambda: all(not number < int(path.name) <= later for path in backup.objects("points")))
        eventually("the report", lambda: point.name.encode() in node.send("GET", "/v1/cluster").body)
        (tmp_path / "point").rename(point)
        backup.run("backup", "verify", "--point", number)
        healthy([node])


@pytest.mark.slow
def test_an_object_that_only_the_middle_of_a_chain_needs_is_checked(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=[*backup.flags(), "--memory", "128MiB"]) as [node]:
        node.run("backup", "now")
        node.append(node.create("t"), [{"value": "v" * 900_000}])
        node.run("backup", "now")
        node.run("topic", "delete", "t")
        for _ in range(2):
            node.run("backup", "now")
        node.stop()
        run = max(backup.objects("data"), key=lambda path: path.stat().st_size)
        run.unlink()
        node.start().ready()
        eventually("the reminder", lambda: run.name in str(node.get("cluster")["reminders"]))
    backup.run("backup", "prune", "--damaged", "--yes")
    backup.run("backup", "verify")


@pytest.mark.slow
def test_no_point_follows_those_that_the_store_has_lost(tmp_path, store, backup):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        path = node.create("t")
        node.run("backup", "now")
        earlier = dict(store.objects)
        for _ in range(2):
            node.append(path, [{"value": "v"}])
            node.run("backup", "now")
        store.objects = earlier
        fails_with(node, "missing in the store")
        node.run("backup", "restart", "--yes")
        node.run("backup", "now")


@pytest.mark.long
def test_the_point_of_a_paused_restore_does_not_expire(tmp_path, store, backup):
    def has_expired(number):
        return not any(key.endswith(f"/points/{number:012}") for key in store.objects.copy())

    with cluster(tmp_path, flags=[*backup.flags(), "--memory", "128MiB"]) as [node]:
        node.run("backup", "now")
        node.append(node.create("t"), [{"value": "v" * 900_000}])
        node.run("backup", "now")
        [run] = [key for key, content in store.objects.items() if len(content) > 800_000]
        node.run("topic", "delete", "t")
        store.fault = lambda method, key: error(403, "AccessDenied") if (method, key) == ("GET", run) else None
        node.run("topic", "restore", "t", status=1)
        later = json.loads(node.run("backup", "now", "--json").stdout)["point"]
        node.stop()
        node.flags = backup.flags("200ms")
        node.start("--backup-retention", "1s").ready()
        eventually("the expiry", lambda: has_expired(later))
        store.fault = lambda *_: None
        eventually("the restore", lambda: node.try_append("topics/t/records", {"value": "new"}), seconds=120)
        assert values(node.read("topics/t/records", offset="start")) == ["v" * 900_000, "new"]


@pytest.mark.slow
def test_the_plan_of_a_restore_warns_of_a_lack_of_space(tmp_path):
    backup = Backup(tmp_path)
    with small_disk(tmp_path / "disk", "size=32m") as disk, cluster(disk, flags=backup.flags()) as [node]:
        path = node.create("t")
        for _ in range(20):
            node.append(path, [{"value": "v" * 900_000}])
        node.run("backup", "now")
        assert "add space" in node.run("topic", "restore", "t", "--as", "copy", "--dry-run").stderr


@pytest.mark.slow
def test_a_point_that_the_store_cannot_read_is_named_and_hides_no_other(tmp_path, store, backup):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        intact, rotten = (json.loads(node.run("backup", "now", "--json").stdout)["point"] for _ in range(2))
    name = f"points/{rotten:012}"
    store.fault = lambda method, key: error(400, "XObjectCorrupt") if key.endswith(name) else None
    assert name in backup.run("backup", "verify", status=1).stderr
    backup.run("cluster", "recover", "--point", intact, "--data-dir", tmp_path / "restored", "--yes")


def new_point(node):
    return json.loads(node.run("backup", "now", "--json").stdout)["point"]


def problems_after_a_point(node):
    new_point(node)
    return str(node.get("cluster")["problems"])


@pytest.mark.slow
@pytest.mark.parametrize("size", [20_000, 900_000])
def test_an_altered_object_that_a_restore_finds_is_reported_and_replaced(tmp_path, store, backup, size):
    with cluster(tmp_path, flags=[*backup.flags(), "--memory", "128MiB"]) as [node]:
        node.append(node.create("t"), [{"value": "v" * size}])
        new_point(node)
        key, intact = max(store.objects.items(), key=lambda item: len(item[1]))
        store.objects[key] = intact[:10_000] + bytes([intact[10_000] ^ 1]) + intact[10_001:]
        node.run("topic", "restore", "t", "--as", "copy", status=1)
        name = key.rsplit("/", 1)[1]
        eventually("the report", lambda: name in str(node.get("cluster")["problems"]))
        new_point(node)
        backup.run("backup", "verify")
        node.restart()
        eventually("the report of the next leader", lambda: "prune --damaged" in problems_after_a_point(node))
        store.objects[key] = intact
        eventually("the end of the report", lambda: "prune --damaged" not in problems_after_a_point(node))
        assert not any("/suspects/" in key for key in store.objects.copy())


@pytest.mark.slow
def test_an_unreadable_newest_point_is_followed_by_others_and_can_be_pruned(tmp_path, store, backup):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v"}])
        new_point(node)
        node.stop()
        rotten = max(key for key in store.objects if "/points/" in key)
        refusal = error(400, "XObjectCorrupt")
        store.fault = lambda *request: refusal if request == ("GET", rotten) and rotten in store.objects else None
        node.start().ready()
        eventually("the report", lambda: "keeps failing to read" in problems_after_a_point(node))
        backup.run("backup", "verify")
        backup.run("backup", "prune", "--damaged", "--yes")
        assert rotten not in store.objects
        eventually("the end of the report", lambda: "damaged" not in problems_after_a_point(node))


@pytest.mark.slow
@pytest.mark.parametrize("harm", ["lost", "altered"])
def test_a_damaged_point_that_a_restore_finds_is_reported(tmp_path, store, backup, harm):
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v"}])
        numbers = [new_point(node) for _ in range(4)]
        # The checks after a start must have ended, or they would find the damage without the restore.
        time.sleep(6)
        [key] = [key for key in store.objects.copy() if key.endswith(f"points/{numbers[1]:012}")]
        intact = store.objects.pop(key)
        if harm == "altered":
            store.objects[key] = intact[:-1] + bytes([intact[-1] ^ 1])
        node.run("topic", "restore", "t", "--as", "copy", "--point", str(numbers[2]), status=1)
        eventually("the report", lambda: key.rsplit("/", 1)[1] in str(node.get("cluster")["problems"]))
