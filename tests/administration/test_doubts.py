"""Where going on could lose something, a start, a stop or a command fails until the user decides."""

import os
import shutil
import time

from tests.harness.backups import Backup, restored
from tests.harness.clusters import cluster, healthy
from tests.harness.nodes import Node, supervised
from tests.harness.waiting import eventually


def kinds(node):
    return [problem["kind"] for problem in node.get("cluster")["problems"]]


def test_variables_of_kafka_are_applied_or_ignored_on_purpose(tmp_path):
    node = Node(tmp_path / "node")
    flags = ["--data-dir", node.directory / "data", "--listen", node.kafka]
    variables = {**os.environ, "KAFKA_LOG_RETENTION_MS": "-1"}
    with supervised(node):
        node.start_with(flags, variables)
        assert node.process.wait(60) == 2
        assert "--kafka-env=false" in node.log()
        node.start_with([*flags, "--kafka-env=false"], variables)
        node.ready()
        node.stop()
        node.start_with(flags, {**os.environ, "KAFKA_SASL_MECHANISM": "PLAIN", "KAFKA_PASSWORD": "of a client"})
        node.ready()


def test_empty_directory_beside_a_backup_fails_until_it_is_confirmed(tmp_path):
    with cluster(tmp_path / "nodes", flags=Backup(tmp_path).flags()) as [node]:
        node.run("backup", "now")
        node.stop()
        shutil.rmtree(node.directory / "data")
        for _ in range(2):
            node.start().ready()
            eventually("the problem", lambda: kinds(node) == ["second_cluster"])
            node.run("cluster", "health", "--only", "no_controller,node_down")
            node.stop()
        node.start().ready()
        node.run("cluster", "confirm-new")
        healthy([node])
        node.stop()
        assert not (node.directory / "data/founded.json").exists()


def test_nodes_that_stop_together_leave_a_point(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path / "nodes", 3, backup.flags()) as nodes:
        nodes[0].run("produce", "orders", "--value", "last")
        for node in nodes:
            node.process.terminate()
        assert [node.process.wait(60) for node in nodes] == [0, 0, 0]
    with restored(backup, tmp_path / "restored") as ([node], _):
        assert node.run("consume", "orders", "-o", "start", "-e").stdout == "last\n"


def test_stop_without_a_last_point_fails(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path / "nodes", flags=backup.flags()) as [node]:
        node.run("produce", "orders", "--value", "last")
        backup.directory.rename(tmp_path / "unmounted")
        node.process.terminate()
        assert node.process.wait(60) == 1
        assert "may lack the latest records" in node.log()


def test_append_rejects_expired_records_as_produce_does(node):
    node.create("last-month")
    body = f'{{"timestamp":{int(time.time() - 30 * 86400) * 1000},"value":"old"}}\n'
    response = node.send("POST", "/v1/topics/last-month/records", body.encode(), {"Content-Type": "application/jsonl"})
    assert response.data["detail"].endswith("keeps all records")
    assert "keeps all records" in node.run("produce", "last-month", "--input", "json", input=body, status=1).stderr


def test_shorter_retention_in_a_script_needs_a_flag(node):
    node.run("produce", "shortened", "--input", "json", input=f'{{"timestamp":{int(time.time() - 7200) * 1000},"value":"old"}}\n')
    change = ["topic", "alter-config", "shortened", "-c", "retention=1h"]
    assert "--yes" in node.run(*change, status=1).stderr
    node.run(*change, "--yes")


def test_prune_does_not_overlook_a_subdirectory(node, tmp_path):
    (tmp_path / "users").mkdir()
    (tmp_path / "topics.toml").write_text("[topics.pruned]\n")
    (tmp_path / "users/shop.toml").write_text("[topics.nested]\n")
    assert "shop.toml" in node.run("apply", str(tmp_path), "--prune", "--dry-run", status=1).stderr
    node.run("apply", str(tmp_path), str(tmp_path / "users"), "--prune", "--dry-run")


def test_table_of_configs_is_not_taken_for_a_topic(node):
    error = node.run("apply", "-", input='[topics.ledger.config]\n"retention.ms" = -1\n', status=2).stderr
    assert "directly into the table of `ledger`" in error


def test_dry_run_of_queue_alter_shows_the_change(node):
    node.run("queue", "create", "altered", "--max-deliveries", "3")
    alter = ["queue", "alter", "altered", "--dry-run", "--max-deliveries"]
    assert "already" in node.run(*alter, "3").stdout
    assert node.run(*alter, "77").stdout.splitlines()[-1].split() == ["max", "deliveries", "3", "77"]
