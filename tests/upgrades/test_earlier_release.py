"""Queues, backups and the journal survive an upgrade, and the way back."""

import json
import os
import shutil
import signal
import subprocess

import pytest

from tests.harness.backups import Backup
from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.nodes import Node, supervised
from tests.harness.programs import BINARY
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually

DAY_SECONDS = 86_400
PARTITIONS = 12


def recovered_queue(binary, backup, point, directory):
    """The ready jobs, the number of delayed ones and the dead letters of a new node that the binary restores and runs."""
    node = Node(directory, [], binary)
    recover = [binary, "cluster", "recover", "--from", backup.url, *backup.key_flags, "--point", str(point), "--yes"]
    subprocess.run([*recover, "--data-dir", directory / "data"], check=True, capture_output=True, timeout=120)
    with supervised(node):
        node.start().ready()
        queue = Queue(node, "mails")
        ready = values(queue.take(1))
        return ready, queue.describe()["delayed"], values(queue.dead_letters.peek())


@pytest.mark.parametrize("size", [1, 3])
def test_queues_and_backups_continue_with_either_version(tmp_path, size, old_binary):
    backup = Backup(tmp_path, encrypted=True)
    with cluster(tmp_path, size, flags=backup.flags(), binary=old_binary) as nodes:
        queue = Queue.create(nodes, "mails", partitions=1)
        letters, points = [], []
        for step, (binary, node) in enumerate((binary, node) for binary in (BINARY, old_binary, BINARY) for node in nodes):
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
    for binary, step in (old_binary, size - 1), (BINARY, 2 * size - 1):
        restored = recovered_queue(binary, backup, points[step], tmp_path / f"restored-{step}")
        assert restored == ([f"ready {step}"], step + 1, letters[: step + 1])


def append_to_each_partition(node, written):
    value = f"<{len(written)}>"
    node.append("topics/many/records", [{"partition": number, "value": value} for number in range(PARTITIONS)])
    written.append(value)


def freeze_with_unwritten_records(node, written):
    """Returns whether the node is frozen, and has acknowledged a record that its segment lacks."""
    append_to_each_partition(node, written)
    node.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
    segments = list((node.directory / "data/topics").glob("many-*/*.log"))
    if all(written[-1].encode() in segment.read_bytes() for segment in segments):
        node.process.send_signal(signal.SIGCONT)
        return False
    return True


@pytest.mark.parametrize("size", [1, 3])
def test_either_version_replays_the_journal_of_the_other_after_sigkill(tmp_path, size, old_binary):
    with cluster(tmp_path, size, binary=old_binary) as nodes:
        path, written = nodes[0].create("many", PARTITIONS), []
        known_to_all(nodes, "many")
        for binary in (BINARY, old_binary, BINARY):
            for _ in range(5):
                append_to_each_partition(nodes[0], written)
            eventually("a record that waits in memory", lambda: freeze_with_unwritten_records(nodes[0], written))
            for node in nodes:
                node.kill()
            for node in nodes:
                node.binary = binary
                node.start()
            healthy([node.ready() for node in nodes])
            records = nodes[0].read(path)
            for number in range(PARTITIONS):
                assert values(record for record in records if record["partition"] == number) == written


def test_no_offset_is_used_again_before_the_upgrade_is_finalized(tmp_path, old_binary):
    with cluster(tmp_path, binary=old_binary) as [node]:
        path = node.create("t", PARTITIONS)
        node.restart(BINARY)
        for number in range(20):
            node.append(path, [{"partition": partition, "value": number} for partition in range(PARTITIONS)])
        node.kill()
        for journal in node.directory.glob("data/journal-*"):
            journal.unlink()
        node.start().ready()
        assert not node.get("cluster")["healthy"] or len(node.read(path, offset="start")) == 20 * PARTITIONS
        node.stop()
        shutil.rmtree(node.directory / "data/topics/t-0")
        node.start().ready()
        assert "directory is missing" in str(node.get("cluster")["problems"])
