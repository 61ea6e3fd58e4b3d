"""5000 connections that never log in, or send wrong passwords, stay within --memory and displace no producer."""

import asyncio
import base64
import hashlib
import hmac
import os
import re
import resource
import ssl
import struct
from pathlib import Path

import common
import secured
import traffic
from confluent_kafka import Producer
from secured import Login, want

STRANGERS, PRODUCERS, MEMORY_MIB = 5000, 100, 256
SASL_HANDSHAKE, SASL_AUTHENTICATE = 17, 36
# Connections that are being opened at one time. More would only wait in the backlog.
OPENING_MAX = 200
SECONDS_PER_STEP = 20


def request(api, body):
    frame = struct.pack(">hhih", api, 1, 1, -1) + body
    return struct.pack(">i", len(frame)) + frame


def handshake(mechanism):
    return request(SASL_HANDSHAKE, struct.pack(">h", len(mechanism)) + mechanism)


def authenticate(token):
    return request(SASL_AUTHENTICATE, struct.pack(">i", len(token)) + token)


async def call(reader, writer, frame):
    """Returns the response after its correlation id."""
    writer.write(frame)
    (length,) = struct.unpack(">i", await reader.readexactly(4))
    return (await reader.readexactly(length))[4:]


async def silent(_reader, _writer):
    pass


async def half_a_request(_reader, writer):
    writer.write(struct.pack(">i", 4000) + bytes(3000))


async def wrong_plain(reader, writer):
    await call(reader, writer, handshake(b"PLAIN"))
    writer.write(authenticate(b"\0shop\0" + os.urandom(8).hex().encode()))


async def wrong_scram(reader, writer):
    await call(reader, writer, handshake(b"SCRAM-SHA-256"))
    first = await call(reader, writer, authenticate(b"n,,n=shop,r=" + os.urandom(12).hex().encode()))
    nonce = re.search(rb"r=[^,]+", first)
    proof = base64.b64encode(hmac.digest(os.urandom(8), first, hashlib.sha256))
    writer.write(authenticate(b"c=biws," + (nonce[0] if nonce else b"r=x") + b",p=" + proof))


# What a stranger does, and whether it finishes the TLS handshake first.
BEHAVIORS = [(silent, False), (silent, True), (half_a_request, True), (wrong_plain, True), (wrong_scram, True)]


async def stranger(number, address, tls, opening):
    """Returns its connection, which it never closes."""
    behavior, has_tls = BEHAVIORS[number % len(BEHAVIORS)]
    host, port = address.split(":")
    async with opening:
        try:
            async with asyncio.timeout(SECONDS_PER_STEP):
                reader, writer = await asyncio.open_connection(host, port, ssl=tls if has_tls else None)
                await behavior(reader, writer)
                return writer
        except OSError, EOFError:
            return None


class Producers:
    """Each writes the next number to the topic in each round, and none repeats a request."""

    def __init__(self, config):
        self.complaints, self.failures, self.count = traffic.Complaints(), [], 0
        settings = {**config, "retries": 0, "linger.ms": 0}
        self.clients = [Producer(settings, logger=self.complaints.logger) for _ in range(PRODUCERS)]

    def round(self):
        for client in self.clients:
            client.produce("load", str(self.count), on_delivery=lambda error, _: error and self.failures.append(error))
            self.count += 1
        want(all(client.flush(common.WAIT) == 0 for client in self.clients), "a producer got no response")
        problems = self.failures + self.complaints.lines
        want(not problems, f"a producer was disturbed: {problems[:2]}")


async def flood(node, producers, config):
    """Returns the number of rounds that the producers have finished meanwhile."""
    tls, opening = ssl.create_default_context(cafile=secured.ca_of(node)), asyncio.Semaphore(OPENING_MAX)
    strangers = asyncio.gather(*(stranger(number, node.address, tls, opening) for number in range(STRANGERS)))
    rounds = 0
    while not strangers.done():
        await asyncio.to_thread(producers.round)
        await asyncio.sleep(0.2)
        rounds += 1
    # A new client gets in while the strangers still hold their connections.
    found = await asyncio.to_thread(traffic.numbers, config, "load", 1)
    want(sorted(found[0]) == list(range(producers.count)), f"{len(found[0])} of {producers.count} records are there")
    await asyncio.to_thread(producers.round)
    for writer in filter(None, strangers.result()):
        writer.transport.abort()
    return rounds


def main(directory):
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    want(most > STRANGERS + 10 * PRODUCERS, f"the limit of open files is {most}; raise it with ulimit -Hn")
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    node = common.Node(directory / "data", arguments=["--secure", "--memory", f"{MEMORY_MIB}MiB"])
    node.start()
    common.run(node.address, "topic", "create", "load")
    secured.allow(node.address, "shop", "--produce", "--consume", "--topic", "load", "--group", "unused")
    login = Login("shop", secured.set_password(node.address, "shop", directory), secured.ca_of(node))
    config = {"bootstrap.servers": node.address, **login.librdkafka()}
    producers = Producers(config)
    producers.round()
    rounds = asyncio.run(flood(node, producers, config))
    peak_mib = int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) // 1024
    want(peak_mib <= MEMORY_MIB, f"the broker has used {peak_mib} MiB")
    producers.clients.clear()
    node.stop()
    lines = len(node.log().splitlines())
    want(lines < STRANGERS // 10, f"the strangers have caused {lines} lines of the log")
    return f"{STRANGERS} strangers, {PRODUCERS} producers with {rounds} rounds meanwhile, {peak_mib} of {MEMORY_MIB} MiB"
