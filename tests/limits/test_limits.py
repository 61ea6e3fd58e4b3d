"""Requests beyond the limits are refused, and the broker stays within its memory."""

import contextlib
import http.client
import platform
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.harness.clusters import cluster
from tests.harness.nodes import LINES
from tests.harness.waiting import eventually

MEMORY = 256 << 20
HUGE_PAGES_MODE = Path("/sys/kernel/mm/transparent_hugepage/enabled")


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("small"), flags=["--memory", "256MiB"]) as [node]:
        node.create("t", configs={"flush": "os"})
        yield node
        print(f"peak memory: {node.peak_memory() >> 20} MiB")
        assert node.peak_memory() < MEMORY


def begin(node, head, body=b"", line="POST /v1/topics/t/records"):
    host, port = node.http.split(":")
    client = socket.socket()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    client.settimeout(60)
    client.connect((host, int(port)))
    with contextlib.suppress(ConnectionError):
        client.sendall(f"{line} HTTP/1.1\r\nHost: localhost\r\n{head}\r\n".encode() + body)
    return client


def status(client):
    """0 if the broker has closed the connection while the client was sending."""
    with client, contextlib.suppress(ConnectionError):
        return int(client.recv(12)[9:] or 0)
    return 0


def test_huge_pages_are_allowed_but_not_for_the_heap(small):
    def is_allowed(process):
        return "THP_enabled:\t1" in Path(f"/proc/{process}/status").read_text()

    kernel = tuple(map(int, re.findall(r"\d+", platform.release())[:2]))
    can_limit = is_allowed("self") and (kernel >= (6, 18) or "[madvise]" in HUGE_PAGES_MODE.read_text())
    assert is_allowed(small.process.pid) == can_limit
    assert re.search(r"AnonHugePages: +0 kB", Path(f"/proc/{small.process.pid}/smaps_rollup").read_text())


def test_large_and_deep_requests_are_refused(small):
    # Nothing of these bodies is sent, so the response cannot have waited for them.
    assert status(begin(small, f"Content-Length: {4 << 20}\r\n")) == 413
    assert status(begin(small, f"Content-Length: {1 << 20}\r\n", line="POST /v1/topics")) == 413
    assert status(begin(small, "Transfer-Encoding: chunked\r\n", (b"10000\r\n" + b"x" * 0x10000 + b"\r\n") * 64)) in (413, 0)
    assert status(begin(small, "".join(f"H{it}: 1\r\n" for it in range(65)))) == 431
    assert status(begin(small, f"H: {'x' * 17_000}\r\n")) in (431, 0)
    assert small.failure("POST", "topics", b'{"name": "t", "configs": {"a": ' + b"[" * 100_000)[0] == 400
    assert small.failure("POST", "topics/t/records", b'{"value": ' + b"[" * 1_000_000, LINES)[0] == 422
    assert small.failure("POST", "topics/t/records", b'{"value": 1}\n' * 10_001, LINES)[0] == 413
    assert small.failure("POST", "topics/t/records", b'{"value": 1}\n' * 9_000, LINES, key="k" * 10_000)[0] == 413
    assert small.read("topics/t/records") == []


@pytest.mark.long
@pytest.mark.parametrize("line", ["POST /v1/nothing", "POST /v1/topics/t/records?unknown=1", "GET /v1/topics", "POST /metrics"])
def test_a_response_before_the_body_announces_the_end_of_the_connection(small, line):
    for sent, expected in (b"", "close"), (b"{", "close"), (b"{}", None):
        with begin(small, "Content-Length: 2\r\n", sent, line) as client, http.client.HTTPResponse(client) as response:
            response.begin()
            assert response.getheader("Connection") == expected


@pytest.mark.slow
def test_slow_senders_are_refused_and_the_probes_still_answer(small):
    clients = [begin(small, "Content-Length: 3000000\r\n", b"x" * (1_000_000 if it % 2 else 1)) for it in range(400)]
    assert [small.send("GET", path).status for path in ("/livez", "/metrics")] == [200, 200]
    assert {408} <= set(map(status, clients)) <= {408, 503, 0}
    small.call("POST", "topics/t/records", b"still served")


@pytest.mark.long
def test_readers_that_do_not_read_get_no_more_memory_and_are_closed(small):
    for _ in range(40):
        small.call("POST", "topics/t/records", b"\n" * 1_000_000)
    heads = ["Accept: text/event-stream\r\n", ""]
    clients = [begin(small, heads[it % 2], line="GET /v1/topics/t/records") for it in range(300)]
    assert small.send("GET", "/livez").status == 200
    eventually("a page", lambda: small.send("GET", "/v1/topics/t/records").status == 200, 120)
    for client in clients:
        client.close()
    with ThreadPoolExecutor(100) as pool:
        statuses = set(
            pool.map(lambda it: small.send("GET", "/v1/topics/t/records", order=["oldest", "newest"][it % 2]).status, range(300))
        )
    assert {200} <= statuses <= {200, 503}


def test_silent_connections_do_not_keep_the_probes_out(small):
    host, port = small.http.split(":")
    with contextlib.ExitStack() as stack:
        streams = [small.events("topics/t/records", offset="end") for _ in range(100)]
        for _ in range(100):
            stack.enter_context(socket.create_connection((host, int(port))))
        assert small.send("GET", "/livez").status == 200
        assert all("id" in next(it) for it in streams)
