"""What the newcomer changes, with the commands and flags of the README. No mishap happens meanwhile."""

import time

from tests.harness.nodes import LINES
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually
from tests.whole_system import ticks
from tests.whole_system.application import QUEUE, Growth, last_point
from tests.whole_system.newcomer.applications import PythonProducer
from tests.whole_system.newcomer.system import NewcomerMember
from tests.whole_system.system import SHOP, persistently

DAY_MS = 86_400_000
# In seconds: the time that the operator gets for one command or one restart, and the interval of retention.
STEP_SECONDS, RETENTION_INTERVAL = 25, 30


def upgrade(life, _):
    life.cluster.binary = BINARY
    for node in life.cluster.nodes:
        node.binary = BINARY
    life.restart_nodes()
    # The cluster would do this by itself after a day.
    life.run("cluster", "finalize-upgrade")


def grow(life, _):
    cluster = life.cluster
    cluster.nodes[0].flags = ["--cluster-listen", cluster.nodes[0].peer]
    life.restart_nodes()
    for number in [2, 3]:
        node = NewcomerMember(cluster, number)
        node.flags = persistently("a token", lambda node=node: cluster.join_flags(node))
        cluster.nodes.append(node.start().ready())
    # This producer creates a topic that has had three replicas from its start.
    life.add_client(PythonProducer, "payments")


def secure(life, _):
    cluster = life.cluster
    with life.without_clients(), life.system.disturbing_the_schedule():
        for node in cluster.nodes if len(cluster.nodes) > 1 else []:
            node.flags += persistently("a token", lambda node=node: cluster.token_flags(node))
        for node in cluster.nodes:
            node.stop()
        cluster.flags += ["--secure"]
        cluster.start()
        cluster.trust(security_file(cluster, "ca.pem"), security_file(cluster, "admin.password").strip())
        cluster.kcat_file.write_text(persistently("a user", lambda: cluster.run("user", "create", SHOP[0], "--for", "kcat")))
        lines = cluster.kcat_file.read_text().splitlines()
        cluster.login = dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))
        life.run("acl", "create", "--principal", SHOP[0], "--produce", "--consume", "--topic", "*", "--group", "*")
        # The author of the schedule had no login. The user who resumes it takes that place.
        ticks.change(cluster, "pause")
        ticks.change(cluster, "resume")


def security_file(cluster, name):
    paths = [node.disk / "data/security" / name for node in cluster.nodes]
    return eventually(name, lambda: next((path.read_text() for path in paths if path.exists()), None))


def back_up(life, _):
    life.cluster.flags += ["--backup", life.cluster.url, "--backup-key-file", life.system.backup_key]
    life.restart_nodes()
    life.start_applications([Points(life.system, life.ledger, "the backup", last_point)])


class Points(Growth):
    """A point is due each minute. Rounds do not wait for one."""

    patience = 150
    is_awaited = False


def add_partitions(life, choices):
    """`orders` gets none: kafka-python finds a new partition after five minutes, and begins at its end."""
    for topic in ["events", "clicks", QUEUE]:
        life.run("topic", "add-partitions", topic, "-p", choices.randrange(2, 5))


def raise_retention(life, choices):
    """The topic `history` has records that the default of seven days is about to delete."""
    by_flag = choices.random() < 0.5
    margin = STEP_SECONDS * (1 + len(life.cluster.nodes) * by_flag)
    expires_at = time.monotonic() + margin
    name, timestamp = life.ledger.new_name(), int((time.time() + margin) * 1000) - 7 * DAY_MS
    record = {"value": f"{name} old", "timestamp": timestamp}
    appended = persistently("a record", lambda: life.cluster.call("POST", "topics/history/records", record, LINES))
    if by_flag:
        life.cluster.flags += ["--default-retention", "30d"]
        life.restart_nodes()
    else:
        default = ["--entity-type", "brokers", "--entity-default"]
        life.run("kafka-configs", "--alter", *default, "--add-config", f"log.retention.ms={30 * DAY_MS}")
    if time.monotonic() > expires_at:
        print("   the old record has expired before the change was complete", flush=True)
        return
    [stored] = appended["records"]
    life.ledger.topics["history"].places[name] = (stored["partition"], stored["offset"])
    life.checks_at = expires_at + RETENTION_INTERVAL + 5


def shrink(life, choices):
    cluster = life.cluster
    leaving = choices.sample(cluster.nodes, choices.choice([1, 2, 2]))
    for node in leaving:
        cluster.nodes = [other for other in cluster.nodes if other is not node]
        life.repeat(f"the removal of {node.name}", lambda node=node: remove_node(cluster, node))


def remove_node(cluster, node):
    """The cluster completes a removal whose command has timed out."""
    if cluster.call("GET", "cluster")["nodes"] > len(cluster.nodes):
        cluster.run_confirmed("cluster", "remove", node.number)
