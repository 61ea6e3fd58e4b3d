"""Each mishap lasts as long as its context. It gets the node that it hits."""

import contextlib
import os
import signal
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

from tests.harness import neighbours, wire
from tests.whole_system.system import FAST_LINK, SHOP, Refused

SASL_HANDSHAKE, SASL_AUTHENTICATE = 17, 36


@contextlib.contextmanager
def kill(node, _):
    node.kill()
    yield
    if node.process.poll() is not None:
        node.start()


@contextlib.contextmanager
def freeze(node, _):
    process = node.process
    process.send_signal(signal.SIGSTOP)
    yield
    process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def slow_link(node, _):
    node.link.rate = 100_000
    yield
    node.link.rate = FAST_LINK


@contextlib.contextmanager
def full_links(node, _):
    """All links have 8 Mbit/s, and a bulk load offers more."""
    cluster, is_over = node.cluster, threading.Event()

    def load():
        while not is_over.wait(0.05):
            with contextlib.suppress(Refused):
                cluster.call("POST", "topics/bulk/records", bytes(500_000))

    with contextlib.suppress(Refused):
        cluster.call("POST", "topics", {"name": "bulk", "partitions": 3})
    for member in cluster.nodes:
        member.link.rate = 1_000_000
    with ThreadPoolExecutor(4) as pool:
        loads = [pool.submit(load) for _ in range(4)]
        try:
            # The disks are small, and a round can last for minutes.
            threading.Timer(15, is_over.set).start()
            yield
        finally:
            is_over.set()
    for member in cluster.nodes:
        member.link.rate = FAST_LINK
    for finished in loads:
        finished.result()


@contextlib.contextmanager
def slow_clients(node, choices):
    """Consumers that read nothing, or producers that send a large request slowly."""
    password = wire.sized(f"\0{SHOP[0]}\0{SHOP[1]}".encode())
    login = neighbours.frame(SASL_HANDSHAKE, 1, wire.string("PLAIN")) + neighbours.frame(SASL_AUTHENTICATE, 0, password)
    # The request lacks its last byte, so nothing is stored.
    unfinished = struct.pack(">i", 1_000_000) + neighbours.produce("events", bytes(900_000))[4:]
    request = choices.choice([neighbours.fetch("archive") * 4, unfinished])
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(ConnectionError):
            stack.enter_context(neighbours.Crowd(node.kafka, [login + request] * 150, sends=neighbours.SLOW))
        yield


@contextlib.contextmanager
def wrong_clock(node, choices):
    with node.cluster.system.disturbing_the_schedule():
        node.set_clock(choices.choice(["+2h", "-2h", "+30d"]))
        yield
        node.set_clock("+0")


@contextlib.contextmanager
def full_disk(node, _):
    with open(node.disk / "filler", "wb", buffering=0) as filler, contextlib.suppress(OSError):
        while True:
            filler.write(bytes(1 << 20))
    yield
    os.remove(node.disk / "filler")


@contextlib.contextmanager
def without_store(system, nodes):
    names = {node.name for node in nodes}
    system.without_store |= names
    yield
    system.without_store -= names


def store_away(node, _):
    return without_store(node.cluster.system, node.cluster.nodes)


def store_away_for_one(node, _):
    return without_store(node.cluster.system, [node])
