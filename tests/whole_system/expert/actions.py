"""What the operator does, as the manual says. An action that is refused during a mishap is repeated once health is green."""

import json
import shutil
import time

from tests.whole_system import calls, ticks
from tests.whole_system import ledger as checks
from tests.whole_system.application import QUEUE
from tests.whole_system.expert.system import MAX_LAG, MIRRORED
from tests.whole_system.ledger import Topic
from tests.whole_system.reading import read_topic
from tests.whole_system.system import SHOP, Member, Refused, persistently

CLERK = ("clerk", "the password of clerk")
SEGMENT = "segment.bytes=1MiB"
TIER = ["remote.storage.enable=true", "local.retention=2MiB"]
TOPICS = {
    "events": (3, ["retention=forever"]),
    "payments": (2, ["retention=forever"]),
    "clicks": (2, []),
    "scratch": (1, ["retention=forever"]),
    "state": (1, ["cleanup.policy=compact", SEGMENT, "segment.ms=10000"]),
    "archive": (1, ["retention=forever", *TIER, SEGMENT]),
    "metrics": (1, ["retention.ms=5000", SEGMENT]),
}
RIGHTS = 5
# Applications stop before these, and start again after them.
WITHOUT_APPLICATIONS = ["promote", "fail_over", "restore_cluster"]


def rule(user, operation, kind, name):
    fixed = {"host": "*", "pattern": "literal", "permission": "allow"}
    return fixed | {"principal": f"User:{user[0]}", "operation": operation, "resource_type": kind, "name": name}


def create_topic(cluster, name):
    partitions, configs = TOPICS[name]
    cluster.run("topic", "create", name, "--if-not-exists", "-p", partitions, *(f"--config={it}" for it in configs))


def set_up(system):
    for cluster in system.clusters:
        for name, password in [SHOP, CLERK]:
            persistently(
                "a user", lambda it=cluster, name=name, password=password: it.call("PUT", f"users/{name}", {"password": password})
            )
    rules = [rule(SHOP, "all", kind, "*") for kind in ["topic", "group", "transactional_id"]]
    for acl in rules + [rule(CLERK, "describe", "topic", f"report-{number}") for number in range(RIGHTS)]:
        system.main.call("POST", "acls", acl)
    for name in TOPICS:
        create_topic(system.main, name)
    system.main.call("POST", "queues", {"name": QUEUE, "partitions": 2, "lease": 10, "id_window": 36_000, "max_deliveries": 10})
    ticks.set_up(system.main)
    calls.set_up(system.main)
    system.start_mirror()


class Operator:
    """Each method is an action. One object serves both attempts of a round."""

    def __init__(self, system, ledger, choices):
        self.system, self.cluster, self.ledger, self.choices = system, system.main, ledger, choices
        self.node = choices.choice(self.cluster.nodes)
        self.has_begun, self.created_at = False, time.monotonic()

    def begins(self):
        """Whether this is the first attempt."""
        is_first, self.has_begun = not self.has_begun, True
        return is_first

    def trim(self):
        """It stays below what the standby has, because a mirror stops at a gap."""
        name = self.choices.choice(["events", "archive"])
        topic = self.ledger.topics[name]
        offsets = sorted(offset for partition, offset in topic.kept().values() if partition == 0)
        mirrored = self.system.standby.partitions(name)[0]["end_offset"] or 0
        topic.trimmed[0] = max(topic.trimmed[0], min(offsets[len(offsets) // 2] if offsets else 0, mirrored))
        self.cluster.run("topic", "trim", name, "-p", 0, "--to", topic.trimmed[0])

    def purge(self):
        """It also removes the jobs that arrive meanwhile."""
        with self.ledger.jobs_lock:
            before = set(self.ledger.jobs)
        try:
            self.cluster.run("queue", "purge", QUEUE, "--yes")
            self.ledger.finished |= before
        finally:
            # The sender has at most one job without a response.
            self.ledger.excused |= {str(number) for number in range(int(self.ledger.new_name()))}

    def cancel(self):
        for name in sorted(self.ledger.unfinished_jobs(), key=int)[:3]:
            self.ledger.excused.add(name)
            place = "{}-{}".format(*self.ledger.jobs[name])
            if self.cluster.send("DELETE", f"/v1/queues/{QUEUE}/jobs/{place}").status < 300:
                self.ledger.finished.add(name)

    def add_partitions(self):
        self.cluster.run("topic", "add-partitions", "events", "-p", len(self.cluster.partitions("events")) + 1)

    def recreate_topic(self):
        # Acknowledgements count again once the new topic exists.
        self.ledger.topics["scratch"] = Topic(trimmed={0: 1 << 63})
        self.cluster.run("topic", "delete", "scratch", "--yes", "--if-exists")
        create_topic(self.cluster, "scratch")
        self.ledger.topics["scratch"] = Topic()

    def revoke_right(self):
        topic = f"report-{len(self.ledger.revoked)}"
        # An attempt without a response may have deleted it.
        expected = [200, 204] if self.begins() else [200, 204, 404]
        response = self.cluster.send("DELETE", "/v1/acls", **rule(CLERK, "describe", "topic", topic))
        if response.status not in expected:
            raise Refused(response.body)
        self.ledger.revoked.add(topic)

    def restore_topic(self):
        name, copy = self.choices.choice(["events", "archive"]), f"copy-{self.ledger.new_name()}"
        expected = self.ledger.topics[name].kept()
        self.cluster.run("backup", "now")
        self.cluster.restore_latest(name, "--as", copy)
        checks.check_records(f"the restored copy of {name}", expected, read_topic(self.cluster, copy))
        self.cluster.run("topic", "delete", copy, "--yes")

    def move(self):
        numbers = [node.number for node in self.cluster.nodes]
        targets = ",".join(map(str, self.choices.sample(numbers, 3)))
        self.cluster.run("topic", "move", self.choices.choice(["events", "archive", QUEUE]), "--to", targets, "--no-wait")

    def add_node(self):
        if self.begins():
            node = Member(self.cluster, len(self.cluster.nodes) + 1)
            seeds = ",".join(other.link.address for other in self.cluster.nodes)
            node.flags += ["--join", seeds, "--node-id", str(node.number), "--cluster-listen", node.peer]
            self.cluster.nodes.append(node.start())

    def replace_disk(self):
        self.node.kill()
        shutil.rmtree(self.node.disk / "data")
        self.node.start()

    def promote(self):
        self.cluster.run(*self.system.mirror_words("promote"), "--yes", "--quiet-time", "1s")
        self.system.stop_mirror()
        self.change_roles()

    def fail_over(self):
        """The applications have stopped for longer than the lag that `mirror status` tolerates, so nothing may be lost."""
        system, standby = self.system, self.system.standby
        if self.begins():
            raise Refused("the cluster is not lost during another mishap")
        time.sleep(max(0, self.created_at + MAX_LAG + 5 - time.monotonic()))
        standby.run("mirror", "status")
        for node in self.cluster.nodes:
            node.kill()
        # The groups have had members in the standby if it was in use before. The mirror has replaced their offsets since.
        persistently("the promotion", lambda: standby.run(*system.mirror_words("promote"), "--force", "--keep-offsets", "--yes"))
        system.stop_mirror()
        self.cluster.start()
        for topic in MIRRORED:
            persistently(topic, lambda topic=topic: self.cluster.run("topic", "delete", topic, "--yes", "--if-exists"))
        self.change_roles()

    def change_roles(self):
        system = self.system
        system.main, system.standby = system.standby, system.main
        # The mirror leaves out this topic, and the configs of tiers.
        persistently(
            "the tier", lambda: system.main.run("topic", "alter-config", "archive", "--yes", *(f"-c{it}" for it in TIER))
        )
        persistently("the topic metrics", lambda: create_topic(system.main, "metrics"))
        system.start_mirror("--reverse")

    def restore_cluster(self):
        """The point is made during the mishap if it can be, and restored after it."""
        self.cluster.run("backup", "now")
        if self.begins():
            raise Refused("the nodes are not replaced during a mishap")
        system, cluster = self.system, self.cluster
        system.stop_mirror()
        for node in cluster.nodes + system.standby.nodes:
            node.kill()
        system.standby, new = None, system.directory / "recovered"
        numbers = ["--nodes", ",".join(str(node.number) for node in cluster.nodes)] if len(cluster.nodes) > 1 else []
        report = json.loads(
            cluster.run("cluster", "recover", "--from", cluster.url, "--data-dir", new, "--yes", "--json", *numbers)
        )
        members = ",".join(f"{node.number}@{node.link.address}" for node in cluster.nodes)
        for node, written in zip(cluster.nodes, sorted(report["directories"], key=lambda it: it["node"]), strict=True):
            shutil.rmtree(node.disk / "data")
            shutil.move(written["data_dir"], node.disk / "data")
            if numbers:
                node.flags = ["--cluster", members, "--node-id", str(node.number), "--cluster-listen", node.peer]
                node.flags += ["--cluster-id", report["cluster_id"]]
        cluster.start()
        persistently("the end of the pause", lambda: cluster.run("backup", "resume-expiry", "--yes"))
        ticks.resume_after_restore(cluster)
