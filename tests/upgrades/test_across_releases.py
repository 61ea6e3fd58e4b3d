"""Health, tiers, mirrors and the ids of jobs survive an upgrade, and the way back."""

import json
import subprocess

import pytest

from tests.harness import mirrors, tiered_topics
from tests.harness.backups import Backup
from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.programs import BINARY
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually

DAY_SECONDS = 86_400
# These records fill more than one segment.
TIERED_RECORDS = 80


class TieredTopic:
    NAME = "archive"

    def __init__(self, nodes):
        self.nodes = nodes
        self.written = []
        nodes[0].create(self.NAME, configs={**tiered_topics.TIERED, "local.retention.bytes": "1"})
        known_to_all(nodes, self.NAME)

    def is_on_a_disk(self, value):
        return any(value in path.read_bytes() for node in self.nodes for path in tiered_topics.segments_of(node, self.NAME))

    def add(self, node):
        """Returns once the first of the new records is only in the tier."""
        added = tiered_topics.write(node, self.NAME, TIERED_RECORDS)
        self.written += added
        eventually("the eviction", lambda: node.run("backup", "now", status=None) and not self.is_on_a_disk(added[0]))

    def check(self, node):
        records = [(offset, value) for offset, *_, value in tiered_topics.read(node, self.NAME)]
        assert records == list(enumerate(self.written))


class MirroredTopic:
    NAME = "orders"
    # The source is trimmed, so a copy that assigned its own offsets would have other ones.
    START = 3

    def __init__(self, source, target):
        self.pair = mirrors.Pair(source, target, ["--topics", self.NAME])
        source.create(self.NAME)
        self.offsets = mirrors.write(source, self.NAME, 5)[self.START :]
        source.run("topic", "trim", self.NAME, "--to", str(self.START))

    def add(self, _node):
        self.offsets += mirrors.write(self.pair.source, self.NAME, 5)
        self.pair.await_ends(self.NAME)

    def check(self, node):
        copied = mirrors.records(node, self.NAME)
        assert list(copied) == [(0, offset) for offset in self.offsets]
        assert copied == mirrors.records(self.pair.source, self.NAME)


class QueueWithIds:
    def __init__(self, nodes):
        self.queue = Queue.create(nodes, "mails", partitions=1, id_window=DAY_SECONDS)
        self.offsets = {}
        self.delayed = 0

    def send(self, node, job_id, **query):
        return self.queue.at(node).post("jobs", job_id.encode(), id=job_id, **query)

    def add(self, node):
        """Adds a job that is finished, and one that is not."""
        finished = f"finished-{self.delayed}"
        for job_id, query in (finished, {}), (f"delayed-{self.delayed}", {"delay": DAY_SECONDS}):
            response = self.send(node, job_id, **query)
            assert not response["duplicate"]
            self.offsets[job_id] = response["offset"]
        self.delayed += 1
        jobs = self.queue.at(node).take(1)
        assert values(jobs) == [finished]
        self.queue.at(node).finish_all(jobs, "accept")

    def check(self, node):
        for job_id, offset in self.offsets.items():
            assert self.send(node, job_id) == {"partition": 0, "offset": offset, "duplicate": True}
        self.queue.at(node).reaches(delayed=self.delayed)


def check_and_add(features, node):
    for feature in features:
        feature.check(node)
        feature.add(node)


@pytest.mark.parametrize("size", [1, 3])
def test_tiers_mirrors_and_ids_of_jobs_continue_with_either_version(tmp_path, size, old_binary):
    backup = Backup(tmp_path, encrypted=True)
    with (
        cluster(tmp_path / "source", binary=old_binary) as [source],
        cluster(tmp_path / "target", size, backup.flags(), binary=old_binary) as nodes,
    ):
        mirrored = MirroredTopic(source, nodes[0])
        features = [TieredTopic(nodes), mirrored, QueueWithIds(nodes)]
        with mirrored.pair.running(binary=old_binary):
            for feature in features:
                feature.add(nodes[0])

        # The mirror runs while the nodes change, and gets their version after them.
        for previous, binary in (old_binary, BINARY), (BINARY, old_binary), (old_binary, BINARY):
            with mirrored.pair.running(binary=previous):
                # A mirror needs both clusters for its start.
                mirrored.add(nodes[0])
                for node in nodes:
                    node.restart(binary)
                    healthy(nodes)
                    check_and_add(features, node)

        with mirrored.pair.running():
            mirrored.add(nodes[0])
            eventually("the new level", lambda: nodes[0].run("cluster", "finalize-upgrade", status=None).returncode == 0)
            check_and_add(features, nodes[0])
            for node in nodes:
                node.kill()
            for node in nodes:
                node.start()
            healthy([node.ready() for node in nodes])
            for feature in features:
                feature.check(nodes[0])
        eventually("a point", lambda: nodes[0].run("backup", "now", status=None).returncode == 0)
        backup.run("backup", "verify")


def test_health_of_either_version_judges_nodes_of_both(tmp_path, old_binary):
    def agree(is_healthy):
        reports = [node.get("cluster") for node in nodes]
        for binary in old_binary, BINARY:
            words = [binary, "cluster", "health", "--json", "-b", nodes[0].kafka]
            reports.append(json.loads(subprocess.run(words, capture_output=True, timeout=120).stdout))
        if is_healthy:
            return all(report["healthy"] and report.get("nodes_that_may_stop") != [] for report in reports)
        return all("mails/0" in str(report["problems"]) for report in reports)

    with cluster(tmp_path, 3, binary=old_binary) as nodes:
        nodes[0].restart(BINARY)
        eventually("health in a mixed cluster", lambda: agree(True))
        # This topic takes no dead letters.
        nodes[0].create("dlq.mails")
        nodes[0].append(nodes[0].create("mails", configs={"queue.enable": "true"}), [{"value": "bad"}])
        [job] = eventually("the job", lambda: nodes[0].call("POST", "queues/mails/receive", lease=600)["jobs"])
        nodes[0].call("POST", f"queues/mails/leases/{job['receipt']}/reject")
        for leader in "2", "1":
            nodes[0].run("topic", "move", "mails", "-p", "0", "--to", leader)
            eventually(f"the problem of node {leader}", lambda: agree(False))
