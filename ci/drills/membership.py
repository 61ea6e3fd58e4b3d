"""One node becomes three, then five, then four others, then three, while librdkafka and the Java client write."""
import collections
import glob
import json
import os
import random
import signal
import time

from confluent_kafka.admin import AdminClient

import common
import writers
from common import Failed
from faults import Relay, SmallDisk

# How far a node may be above its share of replicas, leaders and bytes.
EXCESS_MAX = 0.2
OFFSETS = {("old", 0): 7}


class Cluster:
    """The running nodes, by id. With `dice`, each has a relay and a small disk, and each change meets a fault."""

    def __init__(self, directory, dice):
        os.mkdir(directory)
        self.directory, self.dice, self.nodes, self.leaving = directory, dice, {}, {}
        self.faults, self.last_fault, self.excess = collections.Counter(), "no fault", 0

    def brokers(self):
        return common.addresses(self.nodes.values())

    def run(self, *arguments):
        return common.run(self.brokers(), *map(str, arguments))

    def query(self, *arguments):
        return json.loads(self.run(*arguments, "--json").splitlines()[-1])

    def add(self, *numbers):
        """The cluster assigns the ids in the order in which nodes join."""
        for number in numbers:
            port, peer_port = common.free_ports(2)
            node = common.Node(f"{self.directory}/node-{number}", port, [
                f"--cluster-listen=127.0.0.1:{peer_port}", "--rebalance-delay=2s", "--leader-rebalance-delay=1s",
                *([f"--join={self.brokers()}"] if self.nodes else [])])
            if self.dice:
                node.relay, node.disk = Relay(peer_port), SmallDisk(node.data)
                node.arguments.append(f"--cluster-advertise={node.relay.address}")
                node.data = f"{node.disk.path}/data"
            node.start()
            self.nodes[number] = node
        common.eventually("the new nodes", lambda: sum(it["state"] == "active" for it in self.query("cluster", "info")["nodes"])
                          == len(self.nodes))

    def remove(self, *numbers):
        for number in numbers:
            self.leaving[number] = self.nodes.pop(number)
        for number in numbers:
            common.eventually(f"the removal of node {number}", lambda: self.begins_removal(number))

    def begins_removal(self, number):
        """On an overloaded machine, nodes count as down for a moment, and the cluster then rejects a removal."""
        try:
            self.run("cluster", "remove", number, "--no-wait")
        except Failed as failure:
            if "no majority of its replicas is available" not in str(failure):
                raise
            return False
        return True

    def health(self):
        return json.loads(common.run(self.brokers(), "cluster", "health", "--json", status=None).splitlines()[0])

    def inject(self):
        """One fault on any node, in the middle of moves."""
        common.eventually("a move", lambda: self.health().get("moving_partitions"))
        time.sleep(self.dice.uniform(0, 0.4))
        nodes = {number: it for number, it in {**self.nodes, **self.leaving}.items() if it.process.poll() is None}
        number, *others = self.dice.sample(sorted(nodes), len(nodes))
        kind, node, seconds = self.dice.choice(["SIGKILL", "cut link", "full disk"]), nodes[number], self.dice.uniform(1, 3)
        self.faults[kind] += 1
        self.last_fault = kind
        if kind == "SIGKILL":
            node.stop(signal.SIGKILL)
            time.sleep(seconds)
            node.launch()
        elif kind == "cut link":
            for other in self.dice.choice([others, others[:1]]):
                node.relay.cut.add(other)
                nodes[other].relay.cut.add(number)
            time.sleep(seconds)
            for it in nodes.values():
                it.relay.cut.clear()
        else:
            node.disk.fill()
            time.sleep(seconds)
            node.disk.free()

    def settle(self):
        """Waits until the moves have ended, and checks the result."""
        if self.dice:
            self.inject()
        for number, node in self.leaving.items():
            self.run("cluster", "remove", number)
            if node.process.wait(common.WAIT) != 1 or "was removed from its cluster" not in node.log():
                raise Failed(f"node {number} was not told of its removal: {node.log()[-800:]}")
        self.leaving.clear()
        partitions = common.eventually(f"an even load of the nodes {list(self.nodes)}", self.placed)
        voters = self.query("cluster", "info")["voters"]
        if len(voters) != (5 if len(self.nodes) >= 5 else 3):
            raise Failed(f"the voters of {list(self.nodes)} are {voters}")
        for what, load in {"replicas": lambda number: sum(number in it.replicas for it in partitions),
                           "leaders": lambda number: sum(number == it.leader for it in partitions), "bytes": self.bytes_of}.items():
            loads = list(map(load, self.nodes))
            self.excess = max(self.excess, max(loads) * len(loads) / sum(loads) - 1)
            if self.excess > EXCESS_MAX:
                raise Failed(f"the nodes {list(self.nodes)} have {loads} {what}")

    def placed(self):
        """Returns all partitions, once the cluster has nothing left to do."""
        time.sleep(0.3)
        for number, node in self.nodes.items():
            if node.process.poll() is not None:
                raise Failed(f"node {number} has ended: {node.log()[-800:]}")
        if not self.health().get("healthy") or self.query("cluster", "rebalance", "--dry-run")["partitions"]:
            return None
        topics = AdminClient({"bootstrap.servers": self.brokers(), "log_level": 0}).list_topics(timeout=common.WAIT).topics
        partitions = [it for topic in topics.values() for it in topic.partitions.values()]
        stored = sum(len(glob.glob(f"{it.data}/topics/*")) - 1 for it in self.nodes.values())
        is_placed = all(len(it.replicas) == 3 and it.leader == it.replicas[0] for it in partitions) and stored == 3 * len(partitions)
        return is_placed and self.health().get("moving_partitions") == [] and partitions

    def bytes_of(self, number):
        """Without the zeros that are preallocated at the end of a segment."""
        total = 0
        for path in glob.glob(f"{self.nodes[number].data}/topics/*/*.log"):
            with open(path, "rb") as segment:
                total += len(segment.read().rstrip(b"\0"))
        return total


def grow_and_shrink(cluster, pauses):
    """Four changes. Returns the number of records. Adds the longest pauses of both clients to `pauses`, by situation."""
    def settle(replicas="three replicas"):
        cluster.settle()
        pauses[f"{replicas}, {cluster.last_fault}"].append([client.pause() for client in clients])

    cluster.add(1)
    topics = ["old", writers.Librdkafka.topic, writers.Java.topic]
    cluster.run("topic", "create", *topics, "-p", writers.PARTITIONS)
    common.write(cluster.brokers(), "old", ((partition, 0, None, f"{number}{' ' * 3000 * (1 + partition)}", None)
                                            for number in range(100) for partition in range(writers.PARTITIONS)))
    common.commit(cluster.brokers(), "group", OFFSETS)
    clients = [writers.Java(cluster.brokers()), writers.Librdkafka(cluster.brokers())]

    cluster.add(2, 3)
    cluster.run("topic", "alter-replication", *topics, "-r", 3, "--no-wait")
    settle("from one replica")
    cluster.add(4, 5)
    settle()
    cluster.add(6, 7, 8, 9)
    cluster.remove(1, 2, 3, 4, 5)
    settle()
    cluster.remove(6)
    settle()

    counts, last = zip(*(client.stop() for client in clients))
    pauses[f"three replicas, {cluster.last_fault}"].append(last)
    for topic, count in [("old", 100), *zip((client.topic for client in clients), counts)]:
        writers.check(cluster.brokers(), topic, count)
    if (found := common.offsets(cluster.brokers(), "group")) != OFFSETS:
        raise Failed(f"the committed offsets are {found}")
    common.kill_all()
    return sum(counts) * writers.PARTITIONS


def main(directory, faults=0, seed=1):
    injected, records, pauses, excess = collections.Counter(), 0, collections.defaultdict(list), 0
    while not records or sum(injected.values()) < faults:
        cluster = Cluster(f"{directory}/{seed}", random.Random(seed) if faults else None)
        try:
            count = grow_and_shrink(cluster, pauses)
        except Failed as failure:
            raise Failed(f"seed {seed}, after {dict(cluster.faults) or 'no fault'}: {failure}") from failure
        injected, records, seed = injected + cluster.faults, records + count, seed + 1
        excess = max(excess, cluster.excess)
    longest = "; ".join("{}: {:.2f} / {:.2f} s".format(situation, *map(max, zip(*own))) for situation, own in sorted(pauses.items()))
    return (f"{records} records, once and in order; faults: {dict(injected) or 'none'}; at most {excess:.0%} above a node's share; "
            f"longest time without an acknowledgement, Java / librdkafka: {longest}")
