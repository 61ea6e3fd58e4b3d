"""What an operator sees of a backup: its commands, health, metrics and the console."""

import json
import subprocess
import threading

import pytest

from tests.harness.backups import Backup, use_s3
from tests.harness.browser import console_of
from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.faulty_s3 import error, faulty_s3
from tests.harness.nodes import ADMIN, kafka_settings
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

SUSPENDED = {"expiry.suspended": "true"}


def result(runner, *words, status=0):
    return json.loads(runner.run("backup", *words, "--json", status=status).stdout)


def failure(runner, *words, status=1):
    return runner.run("backup", *words, status=status).stderr


def numbers(backup):
    [history] = result(backup, "list")["histories"]
    return [point["point"] for point in history["points"]]


def metric(node, name):
    lines = node.send("GET", "/metrics").body.decode().splitlines()
    return next((int(line.split()[1]) for line in lines if line.startswith(f"laminarmq_backup_{name} ")), None)


def reports(node, text):
    def is_reported():
        return any(it["kind"] == "backup" and text in it["summary"] for it in node.get("cluster")["problems"])

    eventually(f"the problem {text!r}", is_reported)


def login(node, user):
    path = node.directory / f"{user[0]}.properties"
    path.write_text("".join(f"{name}={value}\n" for name, value in kafka_settings(node, user).items()))
    return f"--command-config={path}"


def add_user(node):
    """Returns the flag that logs it in."""
    node.call("PUT", "users/watcher", {"password": "the password of watcher"})
    return login(node, ("watcher", "the password of watcher"))


def allow_describing(node):
    rule = {"principal": "User:watcher", "operation": "describe", "resource_type": "cluster", "name": "kafka-cluster"}
    node.call("POST", "acls", rule)


def test_check_verifies_the_newest_point(tmp_path):
    backup = Backup(tmp_path)
    assert "no restore point" in backup.run("backup", "check").stderr
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v"}])
        node.run("backup", "now")
        assert "verified point" in node.run("backup", "check").stdout
    checked = result(backup, "check")
    assert checked["ok"] and checked["checks"] and checked["verified"] == [result(backup, "verify")]
    for folder in ["data", "points"]:
        for file in backup.objects(folder):
            file.write_text("damaged")
        assert not result(backup, "check", status=1)["ok"]


def test_check_verifies_each_history(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v"}])
        histories = [result(node, "now")["history"]]
        result(node, "restart", "--yes")
        histories.append(result(node, "now")["history"])
    assert {point["history"] for point in result(backup, "check")["verified"]} == set(histories)
    for file in (tmp_path / "backup" / min(histories) / "data").rglob("*"):
        if file.is_file():
            file.write_text("damaged")
    assert [point["history"] for point in result(backup, "check", status=1)["verified"]] == [max(histories)]


def test_all_commands_name_the_same_point(tmp_path, monkeypatch):
    backup = Backup(tmp_path)
    assert "no restore point" in failure(backup, "list")
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        path = node.create("t")
        node.create("cache", configs={"backup.enable": "false"})
        first = result(node, "now")
        node.append(path, [{"value": "v" * 5000}])
        last, status = result(node, "now"), result(node, "status")
        assert last == {**status["last_point"], "history": status["history"]}
        assert last["bytes"] == metric(node, "point_bytes") >= first["bytes"] + 5000
        assert status["excluded_topics"]["names"] == ["cache"]
        assert last.items() < result(node, "verify").items()
        assert node.get("cluster")["backup"]["age_ms"] is not None
        assert "last complete restore point" in node.run("cluster", "health").stdout
        assert f"backup     {backup.url}, every 1h, not encrypted" in node.log()
        monkeypatch.setenv("LAMINARMQ_BACKUP", str(tmp_path / "missing"))
        assert "create or mount" in failure(node, "list")
        assert result(node, "list", "-b", node.kafka)["location"] == backup.url
    listed_time = backup.run("backup", "list").stdout.splitlines()[-2].split()[1]
    earlier = result(backup, "verify", "--at", listed_time)
    assert earlier["point"] == first["point"] and earlier["entries"] < result(backup, "verify")["entries"]
    assert "at that time" in failure(backup, "verify", "--at", "-1d")


def test_a_cluster_without_a_backup_says_so(node):
    for command in ("now", "status", "restart", "list"):
        assert "--backup s3://" in failure(node, command)
    assert node.get("cluster")["backup"] is None and metric(node, "failing") is None
    assert "hunter2" not in failure(node, "list", "--from", "s3://user:hunter2@bucket", status=2)


def test_wrong_keys_and_damaged_objects_are_named(tmp_path, monkeypatch):
    backup = Backup(tmp_path, encrypted=True)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("t"), [{"value": "v" * 50_000}])
        node.run("backup", "now")
    wrong = Backup(tmp_path / "wrong", encrypted=True, url=backup.url)
    keyless = Backup(tmp_path / "keyless", url=backup.url)
    for command in (["list"], ["verify"], ["keep"], ["prune", "--older-than", "0s", "--yes"]):
        assert "another key" in failure(wrong, *command)
        assert "name its key" in failure(keyless, *command)
    monkeypatch.setenv("LAMINARMQ_BACKUP_KEY_FILE", str(backup.key_file))
    keyless.run("backup", "verify")

    largest = max(backup.objects("data"), key=lambda path: path.stat().st_size)
    content = largest.read_bytes()
    for altered in (content[:25_000] + bytes(16) + content[25_016:], content[:25_000], b""):
        largest.write_bytes(altered)
        assert f"{largest.name} of the backup was altered" in failure(backup, "verify")
    largest.unlink()
    assert f"{largest.name} of the backup is missing" in failure(backup, "verify")
    backup.objects("points")[-1].write_bytes(b"no point")
    assert "1 point cannot be read" in failure(backup, "list")


@pytest.mark.slow
def test_a_long_list_is_short_and_a_prune_spares_what_is_kept(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.append(node.create("gone"), [{"value": "v"}])
        kept = result(node, "now")["point"]
        assert result(node, "keep")["point"] == kept
        node.run("topic", "delete", "gone")
        # Only whole chains of 60 points expire.
        while result(node, "now")["point"] < 61:
            pass
    text = backup.run("backup", "list").stdout
    assert len(text.splitlines()) < 20 and " yes " in text and " gone\n" in text
    assert len(backup.run("backup", "list", "--all").stdout.splitlines()) == 2 + 61

    prune, before = ["prune", "--older-than", "0s"], backup.objects("*")
    assert "needs a unit" in failure(backup, "prune", "--older-than", "30", "--yes", status=2)
    assert "--yes" in failure(backup, *prune)
    assert result(backup, "prune", "--older-than", "1d", "--yes")["points"] == 0
    assert result(backup, *prune, "--dry-run", "--yes")["points"] == 60 - kept
    assert backup.objects("*") == before
    assert result(backup, *prune, "--yes")["deleted"]
    assert numbers(backup) == [*range(1, kept + 1), 61]
    assert result(backup, "verify", "--point", kept)["topics"] == 1

    assert "is not kept" in failure(backup, "keep", "--undo", "--point", 61)
    backup.run("backup", "keep", "--undo", "--point", kept)
    backup.run("backup", *prune, "--yes")
    assert numbers(backup) == [61] and result(backup, "verify")["topics"] == 0


@pytest.mark.slow
def test_a_new_key_needs_a_new_history_and_no_command_guesses_between_two(tmp_path):
    plain = Backup(tmp_path)
    encrypted = Backup(tmp_path / "key", encrypted=True, url=plain.url)
    with cluster(tmp_path, flags=plain.flags()) as [node]:
        old = result(node, "now")["history"]
        node.stop()
        assert "backup restart" in failure(node.start(*encrypted.key_flags).ready(), "now")
        assert "--yes" in failure(node, "restart")
        restarted = result(node, "restart", "--yes")
        new = result(node, "now")["history"]
        assert restarted["previous"] == old != new == restarted["history"]
        assert result(node, "verify", *encrypted.key_flags)["history"] == new
    for command in (["verify"], ["keep"], ["prune", "--older-than", "0s", "--yes"]):
        text = failure(plain, *command)
        assert "--history" in text and old in text and new in text
    assert {it["history"]: bool(it["error"]) for it in result(plain, "list")["histories"]} == {old: False, new: True}
    checked = plain.run("backup", "check")
    assert f"history {old}: verified" in checked.stdout and f"history {new} was not verified" in checked.stderr
    plain.run("backup", "verify", "--history", old)
    encrypted.run("backup", "verify", "--history", new)


def test_a_lost_store_fails_health_but_not_readiness(tmp_path):
    backup = Backup(tmp_path)
    backup.directory.rename(tmp_path / "disk")
    backup.directory.symlink_to("disk")
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
        assert metric(node, "failing") == 0
        node.stop()
        backup.directory.unlink()
        node.flags = backup.flags("200ms")
        reports(node.start().ready(), "create or mount")
        assert "create or mount" in failure(node, "now")
        for command in (["cluster", "health"], ["backup", "status"]):
            assert "create or mount" in node.run(*command, status=1).stdout
        assert metric(node, "failing") == 1 and metric(node, "age_seconds") is not None
        assert node.send("GET", "/readyz?caught-up").status == 200
        backup.directory.symlink_to("disk")
        healthy([node])


@pytest.mark.slow
def test_a_lost_setting_fails_health_until_the_backup_is_ended(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        old = result(node, "now")["history"]
        node.stop()
        node.flags = []
        assert "backup end" in node.start().ready().run("cluster", "health", status=1).stdout
        assert metric(node, "failing") == 1
        assert result(node, "end") == {"ended": backup.url}
        healthy([node])
        assert metric(node, "failing") is None
        node.stop()
        assert result(node.start(*backup.flags()).ready(), "now")["history"] != old
        assert "still has the setting" in failure(node, "end")
    backup.run("backup", "verify", "--history", old)


@pytest.mark.slow
def test_a_failing_expiry_is_reported(tmp_path, monkeypatch):
    backup = Backup(tmp_path, url="s3://bucket")
    with faulty_s3() as store:
        use_s3(monkeypatch, store.server_port)
        with cluster(tmp_path, flags=[*backup.flags("100ms"), "--backup-retention", "200ms"]) as [node]:
            store.fault = lambda method, _: error(403, "AccessDenied") if method in {"POST", "DELETE"} else None
            reports(node, "cannot delete in s3://bucket")


@pytest.mark.long
def test_a_stalled_upload_is_reported_and_awaited_longer_than_a_request_lasts(tmp_path, monkeypatch):
    backup, released = Backup(tmp_path, url="s3://bucket"), threading.Event()
    with faulty_s3() as store:
        use_s3(monkeypatch, store.server_port)
        with cluster(tmp_path, flags=backup.flags("1s")) as [node]:
            path = node.create("t")
            node.run("backup", "now")
            store.fault = lambda _, key: "/data/" in key and released.wait(100) and None
            node.append(path, [{"value": "v" * 600_000}])
            with subprocess.Popen([BINARY, "backup", "now", "-b", node.kafka], stderr=subprocess.PIPE, text=True) as waiting:
                reports(node, "The last complete restore point is")
                assert any("after 40s" in line for line in waiting.stderr)
                assert metric(node, "age_seconds") > metric(node, "age_seconds_max")
                released.set()
                assert waiting.wait(60) == 0


def test_health_reminds_of_suspended_expiry_until_it_is_resumed(tmp_path):
    with cluster(tmp_path) as [node]:
        for name, configs in [("a", {**SUSPENDED, "retention.ms": "7200000"}), ("b", SUSPENDED), ("c", {})]:
            node.create(name, configs=configs)
        assert "expiry.suspended: a, b." in node.run("cluster", "health").stdout
        assert " 2h " in node.run("backup", "resume-expiry", status=1).stdout
        assert "typo" in failure(node, "resume-expiry", "a", "typo", "--yes")
        assert result(node, "resume-expiry", "b", "c", "--yes") == {"topics": ["b"], "resumed": True}
        assert [it["kind"] for it in node.get("cluster")["reminders"]] == ["suspended_expiry"]
        assert result(node, "resume-expiry", "--yes")["topics"] == ["a"]
        assert node.get("cluster")["reminders"] == result(node, "resume-expiry")["topics"] == []


@pytest.mark.slow
def test_health_reminds_of_an_unfinished_restore(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        path = node.create("t")
        node.run("backup", "now")
        node.append(path, [{"value": "v" * 50_000}])
        node.run("backup", "now")
        largest = max(backup.objects("data"), key=lambda path: path.stat().st_size)
        largest.write_bytes(largest.read_bytes().replace(b"v" * 100, b"w" * 100))
        node.run("topic", "restore", "t", "--as", "copy", status=1)
        [reminder] = node.get("cluster")["reminders"]
        assert reminder["kind"] == "unfinished_restore" and "copy" in reminder["summary"]
        eventually("the report of the altered object", lambda: largest.name in str(node.get("cluster")["problems"]))
        status = json.loads(node.run("backup", "status", "--json", status=1).stdout)
        assert result(node, "resume-expiry", "--yes")["topics"] == status["excluded_topics"]["names"] == []


def test_rights_and_the_audit_log(tmp_path):
    backup = Backup(tmp_path, encrypted=True)
    with cluster(tmp_path, flags=backup.flags(), logins=True) as [node]:
        node.create("secret", configs={**SUSPENDED, "backup.enable": "false"})
        watcher = add_user(node)
        assert "lacks the right Describe" in failure(node, "status", watcher)
        allow_describing(node)
        status = result(node, "status", watcher)
        assert status["reminders"] and "secret" not in json.dumps(status)
        assert result(node, "resume-expiry", watcher)["topics"] == []
        for command, request in [(["now"], "CreateRestorePoint"), (["restart", "--yes"], "RestartBackup")]:
            assert "lacks the right Alter" in failure(node, *command, watcher)
            node.run("backup", *command, login(node, ADMIN))
            node.audited(request=request, principal="User:admin")
            node.audited(request=request, principal="User:watcher")


@pytest.mark.slow
def test_three_nodes_with_one_down_or_with_other_settings(tmp_path):
    backup = Backup(tmp_path, encrypted=True)
    with cluster(tmp_path, 3, flags=backup.flags(), logins=True) as nodes:
        first, second, third = nodes
        admin, watcher = login(first, ADMIN), add_user(first)
        allow_describing(first)
        first.append(first.create("replicated", 3), [{"value": "v"}])
        first.create("single", replication_factor=1)
        first.run("topic", "move", "single", "-p", "0", "--to", "3", admin)
        known_to_all(nodes, "single")
        points = [result(node, "now", login(node, ADMIN))["point"] for node in nodes]
        assert points == sorted(set(points))

        third.kill()
        eventually("a partial point", lambda: "partial: single/0 has no leader" in failure(second, "now", login(second, ADMIN)))
        status = first.run("backup", "status", watcher, status=1)
        assert "may not describe" in status.stdout and "single" not in status.stdout
        partial = result(backup, "verify", "--allow-partial")
        assert not partial["complete"] and result(backup, "verify")["complete"]
        assert "the newer partial point" in backup.run("backup", "verify").stderr
        assert "--allow-partial" in failure(backup, "verify", "--point", partial["point"])
        first.call("DELETE", "topics/single")
        first.run("backup", "now", admin)

        third.flags = third.flags[len(backup.flags()) :]
        third.start(*Backup(tmp_path / "other", encrypted=True, url=backup.url).flags()).ready()
        reports(first, "differ in the key")
        third.kill()
        reports(third.start().ready(), "Node 3 lacks the setting")
        eventually("the advice", lambda: "any one node may stop" in first.run("cluster", "health", admin, status=1).stdout)


@pytest.mark.long
def test_the_console_has_the_age_and_the_reminders(tmp_path):
    with cluster(tmp_path, flags=Backup(tmp_path).flags()) as [node], console_of(node.url, "backup") as console:
        node.create("restored", configs=SUSPENDED)
        node.run("backup", "now")
        console.go("")
        console.sees(" ago")
        console.sees("expiry.suspended: restored")
        console.check("overview")
