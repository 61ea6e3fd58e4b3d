"""Replication factors that nobody chose follow the cluster as it grows and shrinks."""

import contextlib
import json

import pytest

from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.disks import small_disk
from tests.harness.nodes import Node, supervised
from tests.harness.programs import BINARY
from tests.harness.records import values
from tests.harness.waiting import eventually


def replicas(node, topic):
    """The different numbers of replicas that the partitions have."""
    return {len(partition["replicas"]) for partition in node.get(f"topics/{topic}")["partition_states"]}


def health(node):
    return json.loads(node.run("cluster", "health", "--json", status=None).stdout)


@contextlib.contextmanager
def grown(first, *directories):
    """Restarts a single node as the first one of a cluster, and lets a node join for each directory."""
    first.flags += ["--cluster-listen", first.peer]
    first.restart(BINARY)
    joined = [Node(directory, ["--join", first.peer]) for directory in directories]
    with supervised(*joined):
        for node in joined:
            node.start("--cluster-listen", node.peer).ready()
        yield [first, *joined]


@pytest.mark.slow
def test_topics_of_a_single_node_survive_its_loss_once_the_cluster_is_healthy(tmp_path, first_binary):
    with cluster(tmp_path, binary=first_binary) as [first]:
        path = first.create("orders", 3, replication_factor=1)
        first.append(path, [{"value": str(number)} for number in range(30)])
        first.run("queue", "create", "mails")
        with grown(first, tmp_path / "2", tmp_path / "3") as nodes:
            healthy(nodes)
            assert [replicas(first, topic) for topic in ("orders", "mails", "dlq.mails")] == [{3}] * 3
            first.kill()
            eventually("new leaders", lambda: nodes[1].send("GET", f"/v1/{path}", offset="start").status == 200)
            assert sorted(map(int, values(nodes[1].read(path, offset="start")))) == list(range(30))


@pytest.mark.slow
def test_health_names_the_topics_that_wait_for_space(tmp_path):
    with cluster(tmp_path) as [first], small_disk(tmp_path / "disk", "size=64m") as disk:
        first.create("small")
        path = first.create("large")
        for _ in range(32):
            first.append(path, [{"value": "x" * (512 << 10)}])
        (disk / "filler").write_bytes(bytes(44 << 20))
        with grown(first, tmp_path / "2", disk / "3") as nodes:

            def waits_only_for_space():
                summaries = [problem["summary"] for problem in health(first)["problems"]]
                return len(summaries) == 1 and "node 3" in summaries[0] and summaries[0].endswith("MiB: large.")

            eventually("a topic that waits", waits_only_for_space)
            assert [replicas(first, "small"), replicas(first, "large")] == [{3}, {1}]
            (disk / "filler").unlink()
            healthy(nodes)
            assert replicas(first, "large") == {3}


@pytest.mark.slow
def test_a_removal_lowers_only_unchosen_factors_after_a_confirmation(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        first = nodes[0]
        first.create("default", 2, configs={"min.insync.replicas": "3"})
        first.run("queue", "create", "mails", "-r", "3")
        assert "alter-replication mails -r 2" in first.run("cluster", "remove", "3", "--yes", status=1).stderr

        assert "dlq.mails" in first.run("topic", "alter-replication", "mails", "-r", "1").stdout
        assert [replicas(first, "mails"), replicas(first, "dlq.mails")] == [{1}, {1}]
        assert "min.insync.replicas=3" in first.run("cluster", "remove", "3", "--yes", status=1).stderr

        first.run("topic", "alter-config", "default", "-c", "min.insync.replicas=2")
        assert "two replicas" in first.run("cluster", "remove", "3", status=1).stderr
        assert "--yes" in first.send("PATCH", "/v1/nodes/3", {"state": "draining"}).body.decode()
        assert replicas(first, "default") == {3}
        first.run("cluster", "drain", "3", "--yes")
        assert replicas(first, "default") == {2}

        first.run("cluster", "drain", "3", "--cancel")
        healthy(nodes)
        assert [replicas(first, topic) for topic in ("default", "mails", "dlq.mails")] == [{3}, {1}, {1}]


def test_a_reminder_has_the_command_for_older_topics(tmp_path, old_binary):
    # With this flag, 0.5.0 begins at level 25, which does not record who chose a factor.
    with cluster(tmp_path, 3, ["--finalize-upgrade-delay", "none"], binary=old_binary) as nodes:
        first = nodes[0]
        for topic in "audit", "orders":
            first.create(topic, replication_factor=1)
        for node in nodes:
            node.stop()
        for node in nodes:
            node.binary = BINARY
            node.start()
        healthy([node.ready() for node in nodes])
        first.create("chosen", replication_factor=1)
        known_to_all(nodes, "chosen")
        healthy(nodes)

        def commands():
            return [it["next_step"].split("`")[1] for it in health(first)["reminders"] if it["kind"] == "older_replicas"]

        assert commands() == ["laminarmq topic alter-replication audit orders -r 3"]
        first.run(*commands()[0].split()[1:])
        assert [replicas(first, topic) for topic in ("audit", "orders", "chosen")] == [{3}, {3}, {1}]
        assert commands() == []


@pytest.mark.slow
def test_a_queue_leaves_the_chosen_factor_of_its_dead_letters(tmp_path):
    with cluster(tmp_path, 3) as [first, *_]:
        first.run("queue", "create", "mails")
        first.run("topic", "alter-replication", "dlq.mails", "-r", "3")
        first.run("topic", "alter-replication", "mails", "-r", "1")
        assert [replicas(first, "mails"), replicas(first, "dlq.mails")] == [{1}, {3}]


def test_a_node_that_joins_leaves_the_way_back_open(tmp_path, old_binary):
    with cluster(tmp_path, binary=old_binary) as [first]:
        path = first.create("orders")
        first.append(path, [{"value": "kept"}])
        first.flags += ["--cluster-listen", first.peer]
        first.restart(BINARY)
        second = Node(tmp_path / "2", ["--join", first.peer], old_binary)
        with supervised(second):
            healthy([first, second.start("--cluster-listen", second.peer).ready()])
            healthy([first.restart(old_binary), second])
            assert values(first.read(path, offset="start")) == ["kept"]
