"""Runs the commands of the sections "Copying the data directory" and "Restoring a copy" of docs/operations/backup.md, for one broker and
for a cluster of three. In between the disk is lost. All records and group offsets of the backup must be there again."""
# mypy: ignore-errors
import os
import shutil
import subprocess
import threading

import common
from common import Failed, Node

DATA, BACKUP = "/var/lib/laminarmq", "/backup"


def run_page(title, nodes, directory, part=None):
    """Runs each command of a section on all nodes before the next one. `part` selects one of several lists."""
    lists = common.page_commands(title)
    for command in lists[part] if part is not None else sum(lists, []):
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
    run_page("Copying the data directory", nodes, directory, part=0)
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


def running(node, directory):
    """A backup of a broker that is written to, with records deleted meanwhile: it has everything that was acknowledged
    before, or is refused. Returns what happened."""
    node.start()
    common.run(node.address, "topic", "create", "load", "-c", "segment.bytes=64KiB")
    client, acknowledged, ends = common.producer(node.address), [0], threading.Event()

    def delivered(error, message):
        if not error:
            acknowledged[0] = message.offset() + 1

    def load():
        number = 0
        while not ends.is_set():
            client.produce("load", b"%d" % number + b"x" * 500, on_delivery=delivered)
            client.poll(0.001 if number % 50 == 0 else 0)
            number += 1
        client.flush(common.WAIT)
    writer = threading.Thread(target=load)
    writer.start()
    results = []
    try:
        for attempt in range(4):
            before = common.eventually("records", lambda: acknowledged[0] > 2000 * (attempt + 1) and acknowledged[0])
            # Records are deleted between two of the commands, or not at all.
            copied = f"{directory}/attempt-{attempt}"
            os.mkdir(copied)
            for command in common.page_commands("Copying the data directory")[1]:
                command = command.replace(DATA, node.data).replace(BACKUP, copied)
                done = common.copy_running(command)
                if attempt % 2:
                    common.run(node.address, "topic", "trim", "load", "--to", "-10")
            copy = Node(f"{copied}/laminarmq")
            try:
                copy.start()
            except Failed:
                if "error: cannot open" not in copy.log():
                    raise
                results.append("refused")
                continue
            offsets = [record[1] for record in common.read(copy.address, "load")]
            copy.stop()
            if not offsets or offsets[-1] + 1 < before or offsets != list(range(offsets[0], offsets[-1] + 1)):
                raise Failed(f"{before} records were acknowledged, the copy has {len(offsets)} up to {offsets[-1:]}")
            results.append("complete")
            if attempt % 2 == 0 and done.returncode:
                raise Failed(done.stderr)
    finally:
        ends.set()
        writer.join()
    node.stop()
    return ", ".join(results)


def main(directory):
    one = Node(f"{directory}/one")
    stopped([one], directory)
    stopped(common.cluster(directory), directory)
    copies = running(Node(f"{directory}/live"), directory)
    return f"one broker and three are restored; copies of a running broker: {copies}"
