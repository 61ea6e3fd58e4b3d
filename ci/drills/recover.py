"""Recovers clusters as in the section "Lost majority" of docs/operations/failures.md: one that lost three of its five nodes, and one
of which there are only backups of different times. Each acknowledged record that one of the directories must have, and the
offsets of groups, are in the new cluster, which accepts writes.

With LAMINARMQ_LONG=1 the backups are two minutes apart."""
# mypy: ignore-errors
import os
import re
import shutil
import signal
import time

import common
from common import Failed
from load import Load, numbers

BACKUP_PAUSE_SECONDS = 120 if os.environ.get("LAMINARMQ_LONG") else 0


def recover(directory, old, nodes):
    """Runs the commands of the page with the directories `old`, and gives each node its new one."""
    new = f"{directory}/new"
    ids = ",".join(str(number) for number, _ in enumerate(nodes, 1))
    commands = sum(common.page_commands("Lost majority", "docs/operations/failures.md"), [])
    for command in (command for command in commands if command.startswith("laminarmq cluster recover")):
        arguments = command.replace("/data/node1 /data/node2", " ".join(old)).replace("/data/new", new)
        arguments = arguments.replace("--nodes 1,2,3", f"--nodes {ids}").split()[1:]
        said = common.run("", *arguments, *([] if "--dry-run" in arguments else ["--yes"]))
    cluster_id = re.search(r"--cluster-id (\S+?)`", said)[1]
    for number, node in enumerate(nodes, 1):
        shutil.rmtree(node.data, ignore_errors=True)
        shutil.move(f"{new}/node-{number}", node.data)
        node.arguments += ["--cluster-id", cluster_id]


def prepare(nodes, *settings):
    """Starts a cluster with a group, and with a load that at least one of the directories to recover has."""
    common.start_all(nodes)
    brokers = common.addresses(nodes)
    load = Load(brokers, "-r", str(len(nodes)), *settings)
    load.more()
    common.commit(brokers, "billing", {("load", 0): 7, ("load", 1): 20})
    return brokers, load


def check_group(brokers):
    if (found := common.offsets(brokers, "billing")) != {("load", 0): 7, ("load", 1): 20}:
        raise Failed(f"the group has other offsets: {found}")


def lost_majority(directory):
    """The producer continues with the new cluster: nothing is missing, and nothing is there twice."""
    nodes = common.cluster(directory, arguments=["--default-replication", "5"], count=5)
    # Each acknowledged record is on four nodes, so that one of any two has it.
    brokers, load = prepare(nodes, "-c", "min.insync.replicas=4")
    load.more()
    for node in nodes[2:]:
        node.stop(signal.SIGKILL)
        shutil.move(node.data, f"{node.data}-lost")
    left = []
    for node in nodes[:2]:
        node.stop()
        left.append(f"{node.data}-left")
        shutil.move(node.data, left[-1])
    recover(directory, left, nodes)
    common.start_all(nodes)
    load.more()
    # A lost directory turns up. Without another node, writes need its acknowledgements.
    nodes[4].stop()
    nodes[4].data += "-lost"
    nodes[4].start()
    common.eventually("a healthy cluster", lambda: common.succeeds(brokers, "cluster", "health"))
    nodes[0].stop()
    load.more()
    nodes[0].start()
    written = load.finish(brokers)
    check_group(brokers)
    for node in nodes:
        node.stop()
    return written


def backups(directory):
    """Each node is backed up at another time."""
    nodes = common.cluster(directory)
    # Each acknowledged record is on all nodes.
    brokers, load = prepare(nodes, "-c", "min.insync.replicas=3", "-c", "segment.bytes=16KiB")
    copies = []
    for node in nodes:
        time.sleep(BACKUP_PAUSE_SECONDS if copies else 0)
        load.more()
        acknowledged = sorted(load.acknowledged)
        copies.append(f"{node.data}-backup")
        common.snapshot(node, copies[-1])
    load.more()
    load.stop()
    for node in nodes:
        node.stop(signal.SIGKILL)
    recover(directory, copies, nodes)
    common.start_all(nodes)
    found = numbers(brokers)
    for partition, values in enumerate(found):
        if values != list(range(partition, 2 * len(values), 2)):
            raise Failed(f"partition {partition} does not have each record once: {len(values)} up to {values[-1:]}")
    if missing := set(acknowledged) - set(sum(found, [])):
        raise Failed(f"{len(missing)} of {len(acknowledged)} records are missing")
    check_group(brokers)
    common.write(brokers, "load", [(0, 0, None, b"0", [])])
    for node in nodes:
        node.stop()
    return len(acknowledged)


def main(directory):
    os.mkdir(f"{directory}/five")
    os.mkdir(f"{directory}/three")
    return (f"two of five nodes had all of {lost_majority(f'{directory}/five')} records, three backups all of "
            f"{backups(f'{directory}/three')}")
