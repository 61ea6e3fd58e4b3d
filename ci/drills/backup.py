"""Runs the commands of the sections "Copying the data directory" and "Restoring a copy" of docs/operations/backup.md, for one broker and
for a cluster of three. In between the disk is lost. All records and group offsets of the backup must be there again."""
# mypy: ignore-errors
import os
import shutil
import subprocess

import common
from common import Failed, Node

DATA, BACKUP = "/var/lib/laminarmq", "/backup"


def run_page(title, nodes, directory):
    """Runs each command of a section on all nodes before the next one."""
    for command in sum(common.page_commands(title), []):
        for node in nodes:
            match command.split():
                case ["systemctl", "stop", _]:
                    if node.process.poll() is None:
                        node.stop()
                case ["systemctl", "start", _]:
                    node.launch()
                case _:
                    backup = f"{directory}/backup-{os.path.basename(node.data)}"
                    os.makedirs(backup, exist_ok=True)
                    command_here = command.replace(DATA, node.data).replace(BACKUP, backup)
                    subprocess.run(["bash", "-c", command_here], check=True, timeout=common.WAIT)
        if command.startswith("systemctl start"):
            for node in nodes:
                node.ready()


def records(brokers, topics):
    return {topic: sorted(map(repr, common.read(brokers, topic))) for topic in topics}


def fill(brokers, replicas):
    for topic, partitions in (("orders", 3), ("events", 1)):
        common.run(brokers, "topic", "create", topic, "-p", str(partitions), "-r", str(replicas))
        common.write(brokers, topic, ((number % partitions, 0, b"%d" % number, b"value %d" % number, [("n", b"%d" % number)])
                                      for number in range(3000)))
    common.commit(brokers, "billing", {("orders", 0): 500, ("orders", 2): 7, ("events", 0): 3000})


def stopped(nodes, directory):
    """A backup of stopped brokers."""
    brokers = common.addresses(nodes)
    common.start_all(nodes)
    fill(brokers, len(nodes))
    before = records(brokers, ["orders", "events"]), common.offsets(brokers, "billing")
    run_page("Copying the data directory", nodes, directory)
    common.write(brokers, "events", [(0, 0, None, b"after the backup", [])])
    for node in nodes:
        node.stop(common.signal.SIGKILL)
        shutil.rmtree(node.data)
        os.mkdir(node.data)
    run_page("Restoring a copy", nodes, directory)
    after = records(brokers, ["orders", "events"]), common.offsets(brokers, "billing")
    if after != before:
        raise Failed(f"other data after the restore: {after[1]} instead of {before[1]}")
    # The restored brokers accept writes.
    common.write(brokers, "events", [(0, 0, None, b"after the restore", [])])
    for node in nodes:
        node.stop()


def main(directory):
    stopped([Node(f"{directory}/one")], directory)
    stopped(common.cluster(directory), directory)
    return "one broker and three are restored"
