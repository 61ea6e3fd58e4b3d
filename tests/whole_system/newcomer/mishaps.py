"""The mishaps that only the newcomer has. Each lasts as long as its context."""

import contextlib
import shutil
import signal
import time

from tests.whole_system import mishaps, ticks
from tests.whole_system.application import QUEUE
from tests.whole_system.system import persistently


@contextlib.contextmanager
def lost_disk(life, choices):
    """The node returns as the README adds any further one."""
    node = choices.choice(life.cluster.nodes)
    with mishaps.kill(node, choices):
        shutil.rmtree(node.disk / "data")
        yield
        node.flags = persistently("a token", lambda: life.cluster.join_flags(node))


@contextlib.contextmanager
def lonely_leader(life, choices):
    """Its followers freeze, and then all nodes are killed. The followers return first.

    Followers that only continued would still find the last records of the leader in the buffers of their sockets.
    """
    nodes, number = life.cluster.nodes, persistently("a leader", lambda: life.cluster.partitions("payments"))[0]["leader"]
    leader = next((node for node in nodes if node.number == number), nodes[0])
    followers = [node for node in nodes if node is not leader]
    for follower in followers:
        follower.process.send_signal(signal.SIGSTOP)
    time.sleep(choices.uniform(2, 6))
    with mishaps.kill(leader, choices):
        for follower in followers:
            follower.kill()
        for follower in followers:
            follower.start()
        yield


def deleted_topic(life, choices):
    return deleted(life, "topic", choices.choice(["orders", "events"]))


def deleted_queue(life, _):
    life.stop_applications(keeps=lambda application: not isinstance(application, ticks.Ticks))
    delete_and_restore(life, "queue", ticks.QUEUE)
    ticks.resume_after_restore(life.cluster)
    life.start_applications([ticks.Ticks(life.system, life.ledger)])
    return deleted(life, "queue", QUEUE)


@contextlib.contextmanager
def deleted(life, noun, name):
    """The clients stop before a point, because a restore lacks what follows its point. The readers stop first, and so lag."""
    with life.without_clients(lambda client: client.topic == name and client.group):
        time.sleep(3)
        with life.without_clients(lambda client: client.topic == name):
            delete_and_restore(life, noun, name)
    yield


def delete_and_restore(life, noun, name):
    life.run("backup", "now")
    life.run(noun, "delete", name, "--yes")
    life.repeat(f"the restore of {name}", lambda: life.cluster.restore_latest(name))


OWN = {mishap.__name__: mishap for mishap in [lost_disk, lonely_leader, deleted_topic, deleted_queue]}


def begin(name, life, choices):
    return OWN[name](life, choices) if name in OWN else getattr(mishaps, name)(choices.choice(life.cluster.nodes), choices)
