"""What a cluster with tiers says and keeps when its store or a disk is gone."""

import json
import shutil

import pytest
from backups import Backup
from brokers import cluster, eventually, healthy
from tiered_topics import TIERED, partly_evicted, read, read_values, write

TOPIC = "events"


@pytest.fixture
def node(own_node):
    return own_node


def await_health(node):
    eventually("health", lambda: node.run("backup", "now", status=None) and node.get("cluster")["healthy"])


def write_beyond_the_tier(node):
    """The last records are too few for the tier, so only the point has them."""
    written = write(node, TOPIC, 64)
    node.run("backup", "now")
    written += write(node, TOPIC, 3, size=10)
    node.run("backup", "now")
    return written


def check_continues_with(node, written):
    eventually("the advice", lambda: "discard-lost" in node.send("GET", "/v1/cluster").body.decode())
    node.run("cluster", "discard-lost", "--yes")
    await_health(node)
    written += write(node, TOPIC, 1)
    records = read(node, TOPIC)
    assert [value for *_, value in records] == written
    assert records[-1][0] > 10**6


def test_lost_partition_gets_back_the_records_that_only_the_point_has(node):
    node.create(TOPIC, configs=TIERED)
    written = write_beyond_the_tier(node)
    node.stop()
    shutil.rmtree(node.directory / f"data/topics/{TOPIC}-0")
    node.restart()
    check_continues_with(node, written)


@pytest.mark.slow
def test_point_replaces_a_tier_that_has_not_begun_also_after_a_trim_within_a_batch(node):
    node.create(TOPIC, configs=TIERED | {"remote.log.copy.disable": "true"})
    written = write(node, TOPIC, 50, size=10)
    node.run("topic", "trim", TOPIC, "--to", "5")
    node.run("backup", "now")
    node.stop()
    shutil.rmtree(node.directory / f"data/topics/{TOPIC}-0")
    node.restart()
    eventually("the advice", lambda: "discard-lost" in node.send("GET", "/v1/cluster").body.decode())
    node.run("cluster", "discard-lost", "--yes")
    await_health(node)
    assert read_values(node, TOPIC)[-45:] == written[5:]


@pytest.mark.slow
def test_only_replica_continues_on_a_new_disk(tmp_path):
    with cluster(tmp_path, 3, Backup(tmp_path).flags()) as nodes:
        nodes[0].run("topic", "create", TOPIC, "-r", "1", "-c", "remote.storage.enable=true")
        written = write_beyond_the_tier(nodes[0])
        [owner] = [node for node in nodes if (node.directory / f"data/topics/{TOPIC}-0").exists()]
        owner.kill()
        shutil.rmtree(owner.directory / "data")
        owner.start().ready()
        check_continues_with(owner, written)
        healthy(nodes)


def test_deletion_without_a_point_warns_and_one_command_replaces_the_store(node):
    written, local_start = partly_evicted(node, TOPIC)
    for topic in ["saved", "unsaved"]:
        node.create(topic)
    assert "may lack" not in node.run("topic", "delete", "saved").stderr
    assert "is not lost" in node.run("backup", "restart", "--store-lost", "--yes", status=1).stderr
    for history in node.backup.directory.iterdir():
        shutil.rmtree(history)
    assert "may lack the latest deleted records of `unsaved`" in node.run("topic", "delete", "unsaved").stderr
    assert f"{local_start} records" in node.run("backup", "restart", "--store-lost", "--yes").stdout
    await_health(node)
    assert read_values(node, TOPIC) == written[local_start:]
    assert list(node.backup.directory.glob("*/tier/*"))


def test_status_shows_the_old_history(node):
    partly_evicted(node, TOPIC)
    previous = json.loads(node.run("backup", "restart", "--yes", "--json").stdout)["previous"]

    def others():
        return json.loads(node.run("backup", "status", "--json", status=None).stdout)["other_histories"]

    [other] = eventually("the old history", others)
    assert (other["id"], other["borrowed"]) == (previous, True)
    assert f"backup delete --history {previous} --abandoned" in node.run("backup", "status", status=None).stdout
