"""Deleted records leave all files, and a tombstone reaches its key."""

import contextlib
import time

import pytest

from tests.harness.clusters import cluster, healthy
from tests.harness.waiting import eventually


def files_with(nodes, text):
    found = []
    for path in (path for node in nodes for path in (node.directory / "data").rglob("*")):
        # The node may be deleting it.
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            if path.name != "reserve" and text.encode() in path.read_bytes():
                found.append(path)
    return found


@pytest.mark.parametrize("is_killed", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_deleted_records_leave_all_files_of_three_nodes(tmp_path, is_killed):
    with cluster(tmp_path, 3) as nodes:
        node = nodes[0]
        for topic in ["deleted", "emptied", "kept"]:
            node.run("produce", topic, "--value", f"{topic}@example.com")
            eventually("the three copies", lambda topic=topic: all(files_with([each], f"{topic}@") for each in nodes))
        node.run("topic", "delete", "deleted")
        node.run("topic", "empty", "emptied", "--yes")
        node.run("produce", "emptied", "--value", "later")
        if is_killed:
            for each in nodes:
                each.kill()
            for each in nodes:
                each.start()
            for each in nodes:
                each.ready()
            healthy(nodes)
        for text in ["deleted@example.com", "emptied@example.com"]:
            eventually(f"the end of {text}", lambda text=text: not time.sleep(0.5) and not files_with(nodes, text), 90)
        assert node.run("consume", "kept", "-o", "start", "-e").stdout == "kept@example.com\n"
        assert node.run("consume", "emptied", "-o", "start", "-e").stdout == "later\n"


@pytest.mark.slow
def test_erased_value_goes_without_a_further_write(tmp_path):
    with cluster(tmp_path) as [node]:
        node.run("topic", "create", "people", "-c", "cleanup.policy=compact", "-c", "max.compaction.lag.ms=5000")
        node.run("produce", "people", "-K", ":", input="c7:ada@example.com\nc8:other\n")
        node.run("produce", "people", "-k", "c7", "--tombstone")
        eventually("the end of the value", lambda: not time.sleep(1) and not files_with([node], "ada@example.com"), 150)
        assert node.run("consume", "people", "--last-per-key").stdout == "other\n"


def test_tombstone_goes_to_the_partitions_that_have_its_key(node):
    node.run("topic", "create", "erased-keys", "-p", "6", "-c", "cleanup.policy=compact")
    for key, partitions in {"a": [0, 5], "b": [1], "c": [2]}.items():
        for partition in partitions:
            node.run("produce", "erased-keys", "-k", key, "-p", str(partition), "--value", "address")
    node.run("produce", "erased-keys", "-k", "a", "--tombstone")
    node.run("produce", "erased-keys", "-K", ":", "--null-empty", input="b:\nc:\n")
    lines = node.run("consume", "erased-keys", "-o", "start", "-e", "-f", "%S %k %p\n").stdout.splitlines()
    assert sorted(line for line in lines if line.startswith("-1")) == ["-1 a 0", "-1 a 5", "-1 b 1", "-1 c 2"]
