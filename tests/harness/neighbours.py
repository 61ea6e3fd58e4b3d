"""Crowds of clients that are slow, paused or waiting. One thread drives all sockets of a crowd."""

import contextlib
import fcntl
import functools
import itertools
import resource
import socket
import struct
import termios
import threading
import time

from tests.harness import wire

ROUND_SECONDS = 0.25
# The bytes that a slow client sends or reads in a round, and those of one that is not limited.
SLOW, FAST = 2000, 1 << 20
CLIENT_ID = "neighbour"


def frame(api, version, body):
    return wire.sized(struct.pack(">hhi", api, version, 0) + wire.string(CLIENT_ID) + body)


def produce(topic, batch, acks=-1, timeout_ms=120_000):
    return frame(wire.PRODUCE, 3, struct.pack(">hhi", -1, acks, timeout_ms) + wire.first_partition(topic) + wire.sized(batch))


def fetch(topic):
    head = struct.pack(">iiiib", -1, 500, 1, 50 << 20, 0)
    return frame(wire.FETCH, 4, head + wire.first_partition(topic) + struct.pack(">qi", 0, 50 << 20))


def share_fetch(group, member, topic_id):
    head = wire.compact(group) + wire.compact(member) + struct.pack(">6i", 0, 500, 1, 1 << 20, 10, 10)
    topics = wire.ONE + topic_id + wire.ONE + bytes(4) + wire.NONE + wire.NO_TAGS + wire.NO_TAGS
    return frame(wire.SHARE_FETCH, 1, wire.NO_TAGS + head + topics + wire.NONE + wire.NO_TAGS)


def http(line, body=b""):
    return f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


def connect(address):
    """Small buffers and segments keep the kernel from absorbing what the client does not take."""
    host, port = address.split(":")
    client = socket.socket()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
    client.connect((host, int(port)))
    client.setblocking(False)
    return client


class Crowd:
    """Each client sends its bytes, and reads its responses, at these rates for each round. None connects again."""

    def __init__(self, address, requests, sends=FAST, reads=0):
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.sends, self.reads, self.rounds = sends, reads, 0
        self.unsent, self.has_ended = {}, threading.Event()
        for request in requests:
            client = connect(address)
            self.unsent[client] = memoryview(request)
            self.serve(client)
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def serve(self, client):
        try:
            with contextlib.suppress(BlockingIOError):
                if (unsent := self.unsent[client]) and self.may_send(client):
                    self.unsent[client] = unsent[client.send(unsent[: self.sends]) :]
            with contextlib.suppress(BlockingIOError):
                if self.reads and not client.recv(self.reads, socket.MSG_DONTWAIT):
                    raise ConnectionResetError
        except ConnectionError:
            del self.unsent[client]
            client.close()

    def may_send(self, client):
        return True

    def run(self):
        while not self.has_ended.wait(ROUND_SECONDS):
            for client in list(self.unsent):
                self.serve(client)
            self.rounds += 1

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.has_ended.set()
        self.thread.join()
        for client in self.unsent:
            client.close()


class PromptCrowd(Crowd):
    """Sends only whole requests, so that the node never waits for a client, however long a round takes."""

    BUFFER_BYTES = 128 << 10

    def __init__(self, address, request, requests, count):
        assert len(request) <= self.BUFFER_BYTES
        super().__init__(address, [request * requests] * count, self.BUFFER_BYTES // len(request) * len(request), FAST)

    def may_send(self, client):
        client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self.BUFFER_BYTES)
        return fcntl.ioctl(client, termios.TIOCOUTQ, bytes(4)) == bytes(4)


class StreamingCrowd(Crowd):
    """For requests that exceed the buffer of a socket. Each client has a thread that sends as fast as the node reads."""

    def __init__(self, address: str, requests: bytes, count: int) -> None:
        super().__init__(address, [b""] * count, reads=FAST)
        self.senders = [threading.Thread(target=self.send, args=(client, requests), daemon=True) for client in list(self.unsent)]
        for sender in self.senders:
            sender.start()

    @staticmethod
    def send(client: socket.socket, requests: bytes) -> None:
        client.setblocking(True)
        with contextlib.suppress(OSError):
            client.sendall(requests)

    def __exit__(self, *failure: object) -> None:
        for client in list(self.unsent):
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)
        for sender in self.senders:
            sender.join()
        super().__exit__(*failure)


class SlowLink:
    """Passes connections on to an address, at this rate for each of them."""

    def __init__(self, target, bytes_per_second):
        host, port = target.split(":")
        self.target, self.rate = (host, int(port)), bytes_per_second
        self.door = socket.create_server(("127.0.0.1", 0))
        self.door.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        self.address = f"127.0.0.1:{self.door.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            caller = self.door.accept()[0]
            try:
                callee = socket.create_connection(self.target)
            except OSError:
                caller.close()
                continue
            for source, sink in itertools.permutations([caller, callee]):
                threading.Thread(target=self.forward, args=(source, sink), daemon=True).start()

    def forward(self, source, sink):
        with sink, contextlib.suppress(OSError):
            while data := source.recv(16384):
                sink.sendall(data)
                time.sleep(len(data) / self.rate)


@functools.cache
def batch(size):
    return wire.batch_of(value=b"x" * size)
