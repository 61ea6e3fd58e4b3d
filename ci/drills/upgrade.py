"""Upgrades a cluster of three nodes one by one under load, as in docs/operations/clusters.md, and a
single node too. Everything that was there before, and everything that is acknowledged meanwhile, must be there afterwards,
once and in order.

The data was written by the first release (`cluster` in tests/fixtures/data-v1.tar.gz). The nodes run the previous
release at its feature level, are upgraded, return to it, and are upgraded again and finalized. The drill `restart` only opens
that data with this version, and restarts the nodes."""
import json
import os
import shutil
import signal
from pathlib import Path

from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

import common
from common import BINARY, Failed, ROOT
from load import Load, Reader
from tests.harness.releases import PREVIOUS_LEVEL, old_binary

FIXTURE = f"{ROOT}/tests/fixtures/data-v1.tar.gz"
TOPICS = ["orders", "trimmed", "settings", "again", "single"]


def content(brokers):
    """The records, settings and group offsets of the released data."""
    def settings(topic):
        described = json.loads(common.run(brokers, "topic", "describe", topic, "--json"))
        return {one["name"]: one["value"] for one in described["settings"] if one["source"] == "topic"}
    return ({topic: sorted(map(repr, common.read(brokers, topic))) for topic in TOPICS},
            {topic: settings(topic) for topic in TOPICS},
            {group: common.offsets(brokers, group) for group in ("billing", "reports", "settings")})


def change_topics(brokers, name):
    """Creates a topic with every config that can be set, changes it, and deletes another one. Nodes of each version must
    know what is stored."""
    configs = json.loads(common.run(brokers, "topic", "describe", "load", "--json"))["settings"]
    configs = sum((["-c", f"{one['name']}={one['value']}"] for one in configs if one["value"]), [])
    for topic in (name, f"{name}-deleted"):
        common.run(brokers, "topic", "create", topic, "-p", "1", "-r", "3", *configs)
    common.write(brokers, name, [(0, 0, None, b"%d" % number, []) for number in range(10)])
    common.run(brokers, "topic", "alter-config", name, "-c", "retention.ms=7200000", "-c", "min.insync.replicas=2")
    common.run(brokers, "topic", "trim", name, "--to", "5")
    common.run(brokers, "topic", "delete", f"{name}-deleted")


def replace(nodes, binary, load, name):
    """The steps of the page, node by node."""
    brokers = common.addresses(nodes)
    for number, node in enumerate(nodes, 1):
        node.stop()
        node.binary = binary
        load.more()
        node.start()
        common.eventually("a healthy cluster", lambda: common.succeeds(brokers, "cluster", "health"))
        change_topics(brokers, f"{name}-{number}")
        load.more()


def compress_and_kill(nodes, load):
    """Makes each node convert the batches of the load to another codec, and kills all nodes. They must keep their configs."""
    admin = AdminClient({"bootstrap.servers": common.addresses(nodes), "log_level": 0})
    codecs = {"1": "zstd", "2": "gzip", "3": "lz4"}
    for node, codec in codecs.items():
        change = ConfigEntry("compression.type", codec, incremental_operation=AlterConfigOpType.SET)
        (altered,) = admin.incremental_alter_configs([ConfigResource("broker", node, incremental_configs=[change])]).values()
        altered.result(common.WAIT)
    load.more()
    for node in nodes:
        node.stop(signal.SIGKILL)
    common.start_all(nodes)
    load.more()
    admin = AdminClient({"bootstrap.servers": common.addresses(nodes), "log_level": 0})
    for node, codec in codecs.items():
        (described,) = admin.describe_configs([ConfigResource("broker", node)]).values()
        if (found := described.result(common.WAIT)["compression.type"].value) != codec:
            raise Failed(f"node {node} has compression.type={found} instead of {codec}")


def single_node(directory, old):
    """The default `serve`, with a directory that the earlier version has created."""
    node = common.Node(f"{directory}/single", binary=old)
    node.start()
    load = Load(node.address)
    reader = Reader(node.address)
    for binary in (BINARY, old, BINARY):
        load.more()
        node.stop()
        node.binary = binary
        node.start()
    common.run(node.address, "cluster", "finalize-upgrade")
    load.more()
    node.stop(signal.SIGKILL)
    node.start()
    load.more()
    reader.finish(load.finish(node.address))
    node.stop()


def unfinalized_cluster(directory, old):
    """A cluster below the level of the previous release rejects an upgrade node by node, and is migrated after a full stop."""
    def files(node):
        return {path: path.read_bytes() for path in Path(node.data).rglob("*") if path.is_file()}

    os.mkdir(directory)
    nodes = common.cluster(directory, binary=old, arguments=["--finalize-upgrade-delay", "none"])
    brokers, first = common.addresses(nodes), nodes[0]
    common.start_all(nodes)
    load = Load(brokers, "-r", "3")
    load.more()
    first.stop()
    before, log_length = files(first), len(first.log())
    first.binary = BINARY
    first.launch()
    status, message = first.process.wait(common.WAIT), first.log()[log_length:]
    if status == 0 or "finalize-upgrade" not in message or "stop all nodes" not in message:
        raise Failed(f"a new node beside older ones ended with {status}: {message[-800:]}")
    if changed := {str(path) for path, _ in before.items() ^ files(first).items()}:
        raise Failed(f"a new node beside older ones has changed {sorted(changed)}")
    first.binary = old
    first.start()
    load.more()
    for node in nodes:
        node.stop()
        node.binary = BINARY
    common.start_all(nodes)
    if (level := json.loads(common.run(brokers, "cluster", "info", "--json"))["feature_level"]) != PREVIOUS_LEVEL:
        raise Failed(f"the migrated cluster has the level {level}")
    load.more()
    load.finish(brokers)
    for node in nodes:
        node.stop()


def main(directory):
    old = old_binary()
    single_node(directory, old)
    unfinalized_cluster(f"{directory}/unfinalized", old)
    return restart(directory, old)


def restart(directory, old=None):
    nodes = common.cluster(directory, binary=old or BINARY, arguments=["--cluster-id", "fixture"])
    shutil.unpack_archive(FIXTURE, f"{directory}/fixture")
    for number, node in enumerate(nodes, 1):
        shutil.copytree(f"{directory}/fixture/data-v1/cluster/node-{number}", node.data)
    brokers = common.addresses(nodes)
    common.start_all(nodes)
    if old:
        common.eventually("the finalized level", lambda: common.succeeds(brokers, "cluster", "finalize-upgrade"))
    before = content(brokers)
    counts = {topic: len(records) for topic, records in before[0].items()}
    if counts != {"orders": 910, "trimmed": 145, "settings": 1, "again": 1, "single": 150}:
        raise Failed(f"the released data has {counts} records")
    load = Load(brokers, "-r", "3")
    reader = Reader(brokers)
    ways = [BINARY, old, BINARY] if old else [BINARY]
    for number, binary in enumerate(ways):
        replace(nodes, binary, load, f"made-on-way-{number}")
        if (after := content(brokers)) != before:
            raise Failed(f"other data after the change to {binary}: {after[1:]} instead of {before[1:]}")
    if old:
        common.run(brokers, "cluster", "finalize-upgrade")
        change_topics(brokers, "made-after")
        compress_and_kill(nodes, load)
    written = load.finish(brokers)
    reader.finish(written)
    for node in nodes:
        node.stop()
    return f"{'upgraded, returned and upgraded' if old else 'opened and restarted'} node by node, with {written} writes"
