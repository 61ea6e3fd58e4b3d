"""Single requests of Kafka's protocol for one partition, without the read-ahead and the pauses of real clients."""

import socket
import struct
import time

from processes import WAIT, Failed

FETCH, LIST_OFFSETS = 1, 2
LATEST, EARLIEST_LOCAL = -1, -4
FETCH_WAIT_MS, FETCH_BYTES = 500, 1 << 20
# In flexible versions: no tagged fields, and the length of a list with one element.
NO_TAGS, ONE = b"\0", b"\2"
# The base offset, the length of the rest, and the delta of the last offset.
BATCH_HEAD = struct.Struct(">qi11xi")


class PartitionClient:
    def __init__(self, address: str, topic: str) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=WAIT)
        self.input = self.socket.makefile("rb")
        self.topic = topic.encode()

    def __enter__(self) -> PartitionClient:
        return self

    def __exit__(self, *_: object) -> None:
        self.input.close()
        self.socket.close()

    def exchange(self, api: int, version: int, body: bytes) -> bytes:
        request = struct.pack(">hhih", api, version, 0, -1) + body
        self.socket.sendall(struct.pack(">i", len(request)) + request)
        if not (head := self.input.read(8)):
            raise Failed("the broker has closed a connection")
        return self.input.read(struct.unpack(">ii", head)[0] - 4)

    def list_offset(self, partition: int, timestamp: int) -> int:
        topics = ONE + bytes([len(self.topic) + 1]) + self.topic + ONE + struct.pack(">i", partition)
        query = struct.pack(">iq", -1, timestamp) + 2 * NO_TAGS + struct.pack(">i", WAIT * 1000) + NO_TAGS
        response = self.exchange(LIST_OFFSETS, 11, NO_TAGS + struct.pack(">ib", -1, 0) + topics + query)
        error, _, offset = struct.unpack_from(">hqq", response, len(NO_TAGS) + 4 + len(topics))
        if error:
            raise Failed(f"ListOffsets for {timestamp} has failed with the error {error}")
        return int(offset)

    def fetch(self, partition: int, offset: int) -> int:
        """Returns the offset after the batches of the response, which must continue at `offset` without a gap."""
        topics = struct.pack(">ih", 1, len(self.topic)) + self.topic + struct.pack(">ii", 1, partition)
        head = struct.pack(">iiiib", -1, FETCH_WAIT_MS, 1, FETCH_BYTES, 0)
        response = self.exchange(FETCH, 4, head + topics + struct.pack(">qi", offset, FETCH_BYTES))
        if error := struct.unpack_from(">h", response, 4 + len(topics))[0]:
            raise Failed(f"a fetch at {offset} has failed with the error {error}")
        position = 4 + len(topics) + struct.calcsize(">hqqii")
        while position + BATCH_HEAD.size <= len(response):
            base, length, last_delta = BATCH_HEAD.unpack_from(response, position)
            position += 12 + length
            if position > len(response):
                break
            if not base <= offset <= base + last_delta:
                raise Failed(f"a batch at {base} came instead of the offset {offset}")
            offset = base + last_delta + 1
        return offset

    def await_records(self, partition: int, offset: int) -> int:
        deadline = time.monotonic() + WAIT
        while (end := self.fetch(partition, offset)) == offset:
            if time.monotonic() > deadline:
                raise Failed(f"no record at the offset {offset} for {WAIT} s")
        return end
