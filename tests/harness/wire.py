"""A connection of Kafka's protocol that neither reconnects nor renews its login, as real clients would."""

import functools
import socket
import ssl
import struct
import time

PRODUCE, FETCH, METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE, SHARE_FETCH = 0, 1, 3, 17, 18, 36, 78
LIST_OFFSETS = 2
# In flexible versions: no tagged fields, and the lengths of lists.
NO_TAGS, NONE, ONE = b"\0", b"\1", b"\2"
NO_SESSION, NEW_SESSION = -1, 0


def string(text):
    return struct.pack(">h", len(text)) + text.encode()


def compact(text):
    return bytes([len(text) + 1]) + text.encode()


def sized(data):
    return struct.pack(">i", len(data)) + data


def first_partition(topic):
    """Requests and responses begin their lists of topics and partitions in the same way."""
    return struct.pack(">i", 1) + string(topic) + struct.pack(">ii", 1, 0)


def varint(number):
    """Encodes a number that is not negative."""
    rest, encoded = number * 2, bytearray()
    while rest >= 0x80:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


@functools.cache
def crc32c_of_byte(value):
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


def crc32c(data):
    checksum = 0xFFFFFFFF
    for byte in data:
        checksum = crc32c_of_byte((checksum ^ byte) & 0xFF) ^ checksum >> 8
    return checksum ^ 0xFFFFFFFF


def batch_of(producer_id=-1, sequence=-1, value=b""):
    """A batch of one record without a key. By default, it is not idempotent."""
    no_key, no_headers = b"\x01", b"\0"
    record = bytes(3) + no_key + varint(len(value)) + value + no_headers
    now_ms, epoch = time.time_ns() // 10**6, min(producer_id, 0)
    header = struct.pack(">hiqqqhii", 0, 0, now_ms, now_ms, producer_id, epoch, sequence, 1)
    checked = header + varint(len(record)) + record
    return bytes(8) + sized(struct.pack(">ibI", 0, 2, crc32c(checked)) + checked)


class Connection:
    def __init__(self, node, login):
        host, port = node.kafka.split(":")
        self.socket = socket.create_connection((host, port), timeout=60)
        if isinstance(login, ssl.SSLContext):
            self.socket = login.wrap_socket(self.socket, server_hostname=host)
        self.input, self.session = self.socket.makefile("rb"), 0
        if isinstance(login, str):
            self.log_in("OAUTHBEARER", f"n,,\1auth=Bearer {login}\1\1")
        elif isinstance(login, tuple):
            self.log_in("PLAIN", "\0".join(["", *login]))

    def send(self, api, version, body):
        self.socket.sendall(sized(struct.pack(">hhi", api, version, 0) + string("wire") + body))

    def receive(self):
        if not (head := self.input.read(8)):
            raise ConnectionResetError("closed by the broker")
        return self.input.read(struct.unpack(">ii", head)[0] - 4)

    def log_in(self, mechanism, message):
        for api, body in [(SASL_HANDSHAKE, string(mechanism)), (SASL_AUTHENTICATE, sized(message.encode()))]:
            self.send(api, 1, body)
            assert self.receive()[:2] == b"\0\0"

    def apis(self):
        self.send(API_VERSIONS, 0, b"")
        return {api for api, _, _ in struct.iter_unpack(">hhh", self.receive()[6:])}

    def produce(self, topic, batch):
        """Returns the error code."""
        self.send(PRODUCE, 3, struct.pack(">hhi", -1, -1, 30_000) + first_partition(topic) + sized(batch))
        return struct.unpack_from(">h", self.receive(), len(first_partition(topic)))[0]

    def produce_to_all(self, topic, partitions, batch):
        """Returns the error code of each partition."""
        self.send_to_all(topic, partitions, batch)
        results = self.receive()[len(first_partition(topic)) - 4 : -4]
        return [error for _, error, _, _ in struct.iter_unpack(">ihqq", results)]

    def send_to_all(self, topic, partitions, batch):
        prefix = struct.pack(">i", 1) + string(topic) + struct.pack(">i", partitions)
        batches = b"".join(struct.pack(">i", partition) + sized(batch) for partition in range(partitions))
        self.send(PRODUCE, 3, struct.pack(">hhi", -1, -1, 30_000) + prefix + batches)

    def send_fetch(self, topic, offset, epoch=NO_SESSION, wait_ms=30_000):
        """Without an offset, it names no partition, and so continues its session."""
        head = struct.pack(">iiiibii", -1, wait_ms, 1, 1 << 20, 0, self.session, epoch)
        topics = bytes(4) if offset is None else first_partition(topic) + struct.pack(">qqi", offset, -1, 1 << 20)
        self.send(FETCH, 7, head + topics + bytes(4))

    def fetched(self, topic):
        """Returns the error code and the batches."""
        response = self.receive()
        _, error, self.session, topics = struct.unpack_from(">ihii", response)
        if not topics:
            return error, b""
        partition = response[10 + len(first_partition(topic)) :]
        return struct.unpack_from(">h", partition)[0], partition[struct.calcsize(">hqqqii") :]

    def list_offset(self, topic, timestamp):
        """Returns the error code and the offset."""
        topics = ONE + compact(topic) + ONE + bytes(4)
        query = struct.pack(">iq", -1, timestamp) + 2 * NO_TAGS + struct.pack(">i", 30_000) + NO_TAGS
        self.send(LIST_OFFSETS, 11, NO_TAGS + struct.pack(">ib", -1, 0) + topics + query)
        return struct.unpack_from(">h8xq", self.receive(), len(NO_TAGS) + 4 + len(topics))

    def topic_id(self, topic):
        self.send(METADATA, 12, NO_TAGS + ONE + bytes(16) + compact(topic) + NO_TAGS + bytes(2) + NO_TAGS)
        return self.receive().partition(compact(topic))[2][:16]

    def send_share_fetch(self, group, topic_id, epoch):
        head = compact(group) + compact("member") + struct.pack(">6i", epoch, 30_000, 1, 1 << 20, 10, 10)
        topics = ONE + topic_id + ONE + bytes(4) + NONE + NO_TAGS + NO_TAGS
        self.send(SHARE_FETCH, 1, NO_TAGS + head + topics + NONE + NO_TAGS)

    def share_fetched(self, topic_id):
        """Returns the error code of the partition, and the rest of the response."""
        partition = self.receive().partition(topic_id + ONE + bytes(4))[2]
        return struct.unpack_from(">h", partition)[0], partition
