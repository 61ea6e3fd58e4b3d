"""The registry keeps its schemas through restarts, checkpoints, kills and a recovery."""

import contextlib
import http.client
import json
import os
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.harness.clusters import cluster, healthy
from tests.harness.disks import fill, small_disk
from tests.harness.nodes import Node, supervised
from tests.harness.registry import Registry, body, record
from tests.harness.waiting import eventually

LOG = "topics/__laminarmq_schemas"
KILLS, CLIENTS, SUBJECTS = 10, 20, 5


def partition(node):
    return node.get(LOG)["partition_states"][0]


@pytest.mark.slow
def test_a_node_loads_a_trimmed_log_and_a_recovery_keeps_the_schemas(tmp_path):
    with cluster(tmp_path, 2) as nodes:
        registry = Registry(nodes[1])
        registry.level("kept", "FULL")
        registry.register("kept", record())
        for number in range(12):
            last = registry.register("passing", record(doc=f"{number:400000}"))
            registry.remove("passing")
        eventually("the trim", lambda: partition(nodes[0])["start_offset"])
        registry.register("kept", record(doc="after the checkpoint"))
        # With two nodes, the second has a copy without a vote.
        eventually("the copy", lambda: len(partition(nodes[0])["in_sync"]) == 2)
        healthy(nodes)
        before = registry.everything()
        nodes[1].kill()
        assert Registry(nodes[1].start().ready()).everything() == before
    recovered = Node(tmp_path / "recovered")
    recovered.run("cluster", "recover", "--data-dir", recovered.directory / "data", nodes[1].directory / "data", "--yes")
    with supervised(recovered):
        registry = Registry(recovered.start("--http-api", "true").ready())
        assert (registry.everything(), registry.get("config/kept")) == (before, {"compatibilityLevel": "FULL"})
        assert registry.register("new", "int") > last + 100_000


@pytest.mark.slow
def test_a_node_that_was_frozen_does_not_respond_with_an_older_version(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        Registry(nodes[0]).register("s", record())
        for version, frozen in enumerate(nodes, 2):
            eventually("the replicas", lambda: len(partition(nodes[0])["in_sync"]) == 3)
            other, schema = Registry(nodes[(version - 1) % 3]), body(record(doc=str(version)))
            with contextlib.closing(http.client.HTTPConnection(frozen.http, timeout=60)) as connection:
                frozen.process.send_signal(signal.SIGSTOP)
                eventually("the version", lambda it=other, new=schema: it.send("POST", "subjects/s/versions", new).status == 200)
                # The node finds this request as soon as it continues.
                connection.request("GET", "/subjects/s/versions/latest")
                frozen.process.send_signal(signal.SIGCONT)
                response = connection.getresponse()
                assert response.status == 503 or json.load(response)["version"] == version


def register(nodes, done, choices):
    """All clients send the same schemas, in the same order. Returns their subjects, numbers, ids and versions."""
    acknowledged = []
    while not done.is_set():
        subject, number = f"s{choices.randrange(SUBJECTS)}", len(acknowledged)
        with contextlib.suppress(OSError, http.client.HTTPException):
            response = Registry(choices.choice(nodes)).send("POST", f"subjects/{subject}/versions", body(record(doc=str(number))))
            assert response.status in (200, 503, 504), response.body
            if response.status == 200:
                acknowledged.append((subject, number, response.data["id"], response.data["version"]))
        time.sleep(0.02)
    return acknowledged


@pytest.mark.long
def test_concurrent_registrations_while_leaders_are_killed(tmp_path):
    seed, done = int(os.environ.get("LAMINARMQ_SEED", 1)), threading.Event()
    with cluster(tmp_path, 3) as nodes, ThreadPoolExecutor(CLIENTS) as pool:
        Registry(nodes[0]).get("subjects")
        clients = [pool.submit(register, nodes, done, random.Random(seed + it)) for it in range(CLIENTS)]
        try:
            for _ in range(KILLS):
                eventually("the replicas", lambda: len(partition(nodes[0])["in_sync"]) == 3)
                victim = nodes[eventually("a leader", lambda: partition(nodes[0])["leader"]) - 1]
                other = next(it for it in nodes if it is not victim)
                target = (partition(other)["end_offset"] or 0) + 60
                victim.kill()
                eventually("progress", lambda other=other, target=target: (partition(other)["end_offset"] or 0) > target)
                victim.start().ready()
        finally:
            done.set()
        acknowledged = {it for client in clients for it in client.result()}
        pairs = {(number, schema_id) for _, number, schema_id, _ in acknowledged}
        assert len(pairs) == len({it[0] for it in pairs}) == len({it[1] for it in pairs})
        assert len({(subject, version) for subject, _, _, version in acknowledged}) == len(acknowledged)
        assert len({(subject, number) for subject, number, _, _ in acknowledged}) == len(acknowledged)
        for node in nodes:
            for subject, number, schema_id, version in acknowledged:
                stored = Registry(node).get(f"subjects/{subject}/versions/{version}")
                assert stored["id"] == schema_id and f'"doc":"{number}"' in stored["schema"]
        print(f"{KILLS} kills, {len(pairs)} schemas, {len(acknowledged)} versions")


def test_a_full_disk_rejects_new_schemas_by_its_cause_and_serves_the_others(tmp_path):
    with small_disk(tmp_path) as disk, cluster(disk) as [node]:
        registry = Registry(node)
        first = registry.register("a", "int")
        filler = fill(disk)
        eventually("the full disk", lambda: not node.get("cluster")["healthy"])
        code, message = registry.rejection("a", "long")
        assert code == 50001 and "disk is full" in message
        assert registry.register("a", "int") == registry.get("subjects/a/versions/latest")["id"] == first
        filler.unlink()
        healthy([node])
        assert registry.register("a", "long") == first + 1
        node.kill()
        node.start().ready()
        assert [schema["schema"] for schema in registry.everything()] == ['"int"', '"long"']


@pytest.mark.long
def test_each_node_has_each_version_while_the_partition_moves(tmp_path):
    with cluster(tmp_path, 4) as nodes:
        registries = [Registry(node) for node in nodes]
        ids = []

        def register_and_read():
            ids.append(registries[len(ids) % 4].register("a", record(doc=str(len(ids)))))
            assert [registry.get("subjects/a/versions/latest")["id"] for registry in registries] == ids[-1:] * 4

        register_and_read()
        for _ in range(4):
            leader = eventually("a leader", lambda: partition(nodes[0])["leader"])
            others = sorted({1, 2, 3, 4} - {leader})
            nodes[0].call("PUT", f"{LOG}/partitions/0/move", {"to": others})

            def has_moved(others=others):
                register_and_read()
                state = partition(nodes[0])
                return sorted(state["replicas"]) == others and state["leader"] in others

            eventually("the move", has_moved)
        assert len(set(ids)) == len(ids)
        assert [[schema["id"] for schema in registry.everything()] for registry in registries] == [ids] * 4
