"""Queues and backups survive an upgrade, and the way back.

OLD_BIN names the binary of a release that has both. Without it, the nodes are only restarted.
"""

import json
import os
import subprocess

import pytest
from backups import Backup
from brokers import BINARY, Node, cluster, healthy, values
from queues import Queue

OLD = os.environ.get("OLD_BIN", BINARY)
DAY_SECONDS = 86_400


def recovered_queue(binary, backup, point, directory):
    """The ready jobs, the number of delayed ones and the dead letters of a new node that the binary restores and runs."""
    node = Node(directory, [], binary)
    recover = [binary, "cluster", "recover", "--from", backup.url, *backup.key_flags, "--point", str(point), "--yes"]
    subprocess.run([*recover, "--data-dir", directory / "data"], check=True, capture_output=True, timeout=120)
    try:
        node.start().ready()
        queue = Queue(node, "mails")
        ready = values(queue.take(1))
        return ready, queue.describe()["delayed"], values(queue.dead_letters.peek())
    finally:
        node.kill()


@pytest.mark.long
@pytest.mark.parametrize("size", [1, 3])
def test_queues_and_backups_continue_with_either_version(tmp_path, size):
    backup = Backup(tmp_path, encrypted=True)
    with cluster(tmp_path, size, flags=backup.flags(), binary=OLD) as nodes:
        queue = Queue.create(nodes, "mails", partitions=1)
        letters, points = [], []
        for step, (binary, node) in enumerate((binary, node) for binary in (BINARY, OLD, BINARY) for node in nodes):
            queue.send(f"good {step}", f"bad {step}")
            queue.send(f"later {step}", delay=DAY_SECONDS)
            good, bad = queue.take(2)

            # The single node is killed, so that the other version recovers its journal.
            if size == 1:
                node.kill()
            else:
                node.stop()
            node.binary = binary
            node.start().ready()
            healthy(nodes)

            queue.at(node).finish(good, "accept")
            queue.at(node).finish(bad, "reject")
            letters.append(bad["value"])
            queue.send(f"ready {step}")
            queue.reaches(ready=1, delayed=step + 1, dead=step + 1)
            assert values(queue.dead_letters.peek()) == letters
            points.append(json.loads(node.run("backup", "now", "--json").stdout)["point"])
            queue.finish(*queue.take(1), "accept")

        [history] = json.loads(backup.run("backup", "list", "--json").stdout)["histories"]
        assert {point["point"] for point in history["points"]} >= set(points)

    # Each version restores a point that the other one has written.
    for binary, step in (OLD, size - 1), (BINARY, 2 * size - 1):
        restored = recovered_queue(binary, backup, points[step], tmp_path / f"restored-{step}")
        assert restored == ([f"ready {step}"], step + 1, letters[: step + 1])
