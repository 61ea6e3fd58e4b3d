"""A proxy for an S3 server on loopback that counts requests, delays them, limits their rate, and can be taken down.

Bodies pass through splice(2), so the proxy takes little processor time from what is measured.
"""

import contextlib
import itertools
import math
import os
import re
import socket
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass

SLOW_EVERY = 100
STEP_BYTES = 1 << 20
# A limited link makes up for threads that wake up this late.
BURST_SECONDS = 0.05


@dataclass
class Request:
    method: str
    path: str
    uploaded: int
    began: float
    # The time of the last part of the response so far.
    ended: float = float("inf")
    # With the head of the response.
    downloaded: int = 0


def splice(source: socket.socket, sink: socket.socket, limit: int) -> Iterator[int]:
    """Forwards `limit` bytes, or all that the source sends. Yields the size of each step before the sink gets it."""
    outlet, inlet = os.pipe()
    try:
        while limit and (size := os.splice(source.fileno(), inlet, min(limit, STEP_BYTES))):
            limit -= size
            yield size
            while size:
                size -= os.splice(outlet, sink.fileno(), size)
    finally:
        os.close(outlet)
        os.close(inlet)


def hang_up(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class StoreProxy:
    """Delays each request by `delay` seconds, and every hundredth by `slow_delay` more."""

    def __init__(self, store_port: int, delay: float = 0, slow_delay: float = 0) -> None:
        self.store_port = store_port
        self.delay = delay
        self.slow_delay = slow_delay
        self.requests: list[Request] = []
        self.numbers = itertools.count(1)
        self.is_down = False
        self.upload_rate = math.inf
        self.link = threading.Lock()
        self.link_is_free_at = 0.0
        self.clients: set[socket.socket] = set()
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        """Cuts all connections, and each new one at its first request."""
        self.is_down = True
        for client in self.clients.copy():
            hang_up(client)
        try:
            yield
        finally:
            self.is_down = False

    @contextlib.contextmanager
    def limited(self, bytes_per_second: float) -> Iterator[None]:
        """The uploads of all connections share this rate."""
        self.upload_rate = bytes_per_second
        try:
            yield
        finally:
            self.upload_rate = math.inf

    def pace(self, size: int) -> int:
        with self.link:
            now = time.monotonic()
            self.link_is_free_at = due = max(self.link_is_free_at, now - BURST_SECONDS) + size / self.upload_rate
        if due > now:
            time.sleep(due - now)
        return size

    def since(self, moment: float) -> list[Request]:
        return [request for request in self.requests if request.began >= moment]

    def accept(self) -> None:
        while True:
            threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", self.store_port)) as store:
            for connection in client, store:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sent: list[Request] = []
            responses = threading.Thread(target=self.forward_responses, args=[store, client, sent], daemon=True)
            responses.start()
            self.clients.add(client)
            with contextlib.suppress(OSError):
                while self.forward_request(client, store, sent):
                    pass
            self.clients.discard(client)
            hang_up(store)
            responses.join()

    def forward_request(self, client: socket.socket, store: socket.socket, sent: list[Request]) -> bool:
        """Returns whether the connection continues. Clients of S3 neither pipeline requests, nor omit their length."""
        received = b""
        while b"\r\n\r\n" not in received:
            if not (more := client.recv(1 << 14)) or self.is_down:
                return False
            received += more
        head, _, body_start = received.partition(b"\r\n\r\n")
        method, path, _ = head.decode().split(" ", 2)
        length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
        request = Request(method, path, int(length[1]) if length else 0, time.monotonic())
        sent.append(request)
        self.requests.append(request)
        time.sleep(self.delay + (self.slow_delay if next(self.numbers) % SLOW_EVERY == 0 else 0))
        self.pace(len(received))
        store.sendall(received)
        rest = request.uploaded - len(body_start)
        return sum(map(self.pace, splice(client, store, rest))) == rest

    def forward_responses(self, store: socket.socket, client: socket.socket, sent: list[Request]) -> None:
        with contextlib.suppress(OSError):
            for size in splice(store, client, 1 << 62):
                for request in sent[-1:]:
                    request.downloaded += size
                    request.ended = time.monotonic()
        hang_up(client)
