"""What a cluster with tiers says and keeps when its store or a disk is gone."""

import json
import shutil
import threading
import time

import pytest
from confluent_kafka import Producer

from tests.harness.backups import Backup, use_s3
from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.faulty_s3 import error, faulty_s3
from tests.harness.nodes import kafka_settings
from tests.harness.tiered_topics import EARLIEST_LOCAL, TIERED, is_run, offset, partly_evicted, read, read_values, write
from tests.harness.waiting import eventually

TOPIC = "events"


@pytest.fixture
def node(own_node):
    return own_node


def await_health(node):
    eventually("health", lambda: node.run("backup", "now", status=None) and node.get("cluster")["healthy"])


def owners(nodes):
    return [node for node in nodes if (node.directory / f"data/topics/{TOPIC}-0").exists()]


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


def test_tier_is_evicted_although_its_first_point_ends_during_a_check_of_the_store(tmp_path, monkeypatch):
    is_checking, has_next_point = threading.Event(), threading.Event()

    def hold_check(method, key):
        if method == "GET" and key.endswith("/points/000000000001"):
            is_checking.set()
            has_next_point.wait(60)

    with faulty_s3() as store:
        use_s3(monkeypatch, store.server_port)
        store.fault = hold_check
        with cluster(tmp_path, flags=Backup(tmp_path, url="s3://bucket/prefix").flags()) as [node]:
            eventually("the first check", is_checking.is_set)
            node.create(TOPIC, configs=TIERED | {"local.retention.bytes": "1"})
            write(node, TOPIC, 128)
            node.run("backup", "now")
            has_next_point.set()
            eventually("the eviction", lambda: offset(node, TOPIC, EARLIEST_LOCAL) > 0)


def test_lost_partition_gets_back_the_records_that_only_the_point_has(node):
    node.create(TOPIC, configs=TIERED)
    written = write_beyond_the_tier(node)
    node.stop()
    shutil.rmtree(node.directory / f"data/topics/{TOPIC}-0")
    node.restart()
    check_continues_with(node, written)
    for history in node.backup.directory.iterdir():
        shutil.rmtree(history)
    node.run("backup", "now", status=None)
    assert "an unknown number of records" in node.run("backup", "restart", "--store-lost", "--yes").stdout
    # The earlier read has left the lost records in the cache.
    await_health(node)
    assert read_values(node, TOPIC) == written[-1:]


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
        [owner] = owners(nodes)
        owner.kill()
        shutil.rmtree(owner.directory / "data")
        owner.start().ready()
        check_continues_with(owner, written)
        healthy(nodes)


@pytest.mark.slow
def test_lost_partition_gets_back_a_committed_transaction_whose_marker_it_never_had(tmp_path):
    def begin(name):
        producer = Producer(kafka_settings(other) | {"transactional.id": name, "log_level": 0})
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce(TOPIC, name)
        assert producer.flush(60) == 0
        return producer

    with cluster(tmp_path, 3, Backup(tmp_path).flags()) as nodes:
        nodes[0].run("topic", "create", TOPIC, "-r", "1", "-c", "remote.storage.enable=true")
        written = write_beyond_the_tier(nodes[0])
        [owner] = owners(nodes)
        other = next(node for node in nodes if node is not owner)
        aborted, committed = begin("aborted"), begin("committed")
        other.run("backup", "now")
        owner.kill()
        aborted.abort_transaction(60)
        committed.commit_transaction(60)
        eventually("a partial point", lambda: "partial" in other.run("backup", "now", status=None).stderr)
        shutil.rmtree(owner.directory / "data")
        owner.start().ready()
        check_continues_with(owner, [*written, b"committed"])


@pytest.mark.slow
def test_only_replica_leaves_a_node_that_cannot_reach_the_store(tmp_path, monkeypatch):
    flags = [*Backup(tmp_path, url="s3://bucket/prefix").flags("1s"), "--rebalance-delay", "1s"]
    with faulty_s3() as store, faulty_s3() as firewall:
        firewall.fault = lambda *_: error(503, "SlowDown")
        use_s3(monkeypatch, store.server_port)
        with cluster(tmp_path, 3, flags) as nodes:
            nodes[0].run("topic", "create", TOPIC, "-r", "1", "-c", "remote.storage.enable=true")
            written = write(nodes[0], TOPIC, 64)
            [owner] = owners(nodes)
            use_s3(monkeypatch, firewall.server_port)
            owner.restart()
            written += write(owner, TOPIC, 64)
            eventually("the move", lambda: owner not in owners(nodes), seconds=120)
            eventually("a complete point", lambda: owner.run("backup", "now", status=None).returncode == 0)
            assert "cannot reach the store" in owner.run("cluster", "health", status=None).stdout
            assert read_values(owner, TOPIC) == written


@pytest.mark.slow
def test_deletion_waits_again_once_the_store_is_back(tmp_path, monkeypatch):
    with faulty_s3() as store:
        use_s3(monkeypatch, store.server_port)
        with cluster(tmp_path, flags=Backup(tmp_path, url="s3://bucket/prefix").flags()) as [node]:
            node.create("during")
            node.create("after")
            node.run("backup", "now")
            store.fault = lambda *_: error(503, "SlowDown")
            assert "may lack" in node.run("topic", "delete", "during", "--yes").stderr
            written = write(node, "after", 3)
            store.fault = lambda method, _: time.sleep(0.5) if method == "PUT" else None
            node.run("topic", "delete", "after", "--yes")
            node.run("topic", "restore", "after")
            assert read_values(node, "after") == written


@pytest.mark.slow
def test_deletion_waits_for_the_slow_upload_of_a_tier(tmp_path, monkeypatch):
    is_uploading = threading.Event()

    def delay_first_run(method, key):
        if method == "PUT" and "/tier/" in key and not is_uploading.is_set():
            is_uploading.set()
            time.sleep(5)

    with faulty_s3() as store:
        store.fault = delay_first_run
        use_s3(monkeypatch, store.server_port)
        with cluster(tmp_path, flags=Backup(tmp_path, url="s3://bucket/prefix").flags("1s")) as [node]:
            node.create("orders")
            node.create(TOPIC, configs=TIERED)
            write(node, TOPIC, 64)
            assert is_uploading.wait(60)
            written = write(node, "orders", 3)
            assert "may lack" not in node.run("topic", "delete", "orders", "--yes").stderr
            node.run("topic", "restore", "orders")
            assert read_values(node, "orders") == written


@pytest.mark.slow
def test_point_waits_for_only_one_run_of_large_batches_on_a_slow_link(tmp_path, monkeypatch):
    runs, has_point = set(), threading.Event()

    def delay_runs_before_point(method, key):
        if method != "PUT" or has_point.is_set():
            return
        if "/points/" in key and runs:
            has_point.set()
        elif "/tier/" in key and is_run(key):
            runs.add(key)
            # Longer than a slice.
            time.sleep(5)

    with faulty_s3() as store:
        store.fault = delay_runs_before_point
        use_s3(monkeypatch, store.server_port)
        with cluster(tmp_path, flags=Backup(tmp_path, url="s3://bucket/prefix").flags("1s")) as [node]:
            node.create(TOPIC)
            write(node, TOPIC, 8, size=900_000)
            # The copy of the log is not delayed, so the node has seen a fast link.
            node.run("backup", "now")
            node.run("topic", "alter-config", TOPIC, "-c", "remote.storage.enable=true")
            assert has_point.wait(60)
            assert len(runs) == 1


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


@pytest.mark.slow
@pytest.mark.parametrize("replicas", [1, 3])
def test_store_is_replaced_only_after_each_partition_has_deleted_its_tier(tmp_path, replicas):
    backup = Backup(tmp_path)
    # On a disk with less than a third free, the nodes would evict the last records too.
    with cluster(tmp_path, 3, backup.flags(), disks=["size=1g"] * 3) as nodes:
        nodes[0].create(TOPIC, replication_factor=replicas, configs=TIERED | {"local.retention.bytes": "1"})
        known_to_all(nodes, TOPIC)
        write(nodes[0], TOPIC, 128)

        def partition():
            return nodes[0].get(f"topics/{TOPIC}")["partition_states"][0]

        eventually("the eviction", lambda: nodes[0].run("backup", "now") and partition()["local_start_offset"])
        nodes[0].run("topic", "alter-config", TOPIC, "-c", "local.retention.bytes=-2")
        written = write(nodes[0], TOPIC, 3, size=10)
        for history in backup.directory.iterdir():
            shutil.rmtree(history)
        nodes[0].run("backup", "now", status=1)
        leader = nodes[partition()["leader"] - 1]
        other = next(node for node in nodes if node is not leader)
        leader.kill()

        def replace_store():
            return other.run("backup", "restart", "--store-lost", "--yes", status=None)

        if replicas == 1:
            eventually("the error", lambda: "no new history was begun" in replace_store().stderr)
            leader.start().ready()
        eventually("a new history", lambda: replace_store().returncode == 0)
        assert read_values(other, TOPIC)[-3:] == written


def test_status_shows_the_old_history(node):
    partly_evicted(node, TOPIC)
    previous = json.loads(node.run("backup", "restart", "--yes", "--json").stdout)["previous"]

    def others():
        return json.loads(node.run("backup", "status", "--json", status=None).stdout)["other_histories"]

    [other] = eventually("the old history", others)
    assert (other["id"], other["borrowed"]) == (previous, True)
    assert f"backup delete --history {previous} --abandoned" in node.run("backup", "status", status=None).stdout
