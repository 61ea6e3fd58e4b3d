"""Sends jobs, each under a producer name and a sequence number, so that the broker stores a repeated request once."""

import base64
import functools
import json
import math
import os
import secrets
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TypedDict, Unpack

from ._errors import ConfigurationError
from ._job import seconds
from ._nodes import Nodes, queue_path
from ._pool import Request
from ._settings import File, Login, parse_urls, tls_context

IDLE_PRODUCERS_MAX = 256
# The broker recognizes a repeated request for five minutes.
TIMEOUT_SECONDS_MAX = 300


class SendOptions(TypedDict, total=False):
    key: str | bytes | None
    headers: Mapping[str, str | bytes] | None
    delay: float | timedelta | None
    """Seconds until the job is due."""
    at: datetime | None
    """The due time. Without a time zone, it is local time."""
    id: str | None
    """The queue stores no second job with this id within its `--id-window`."""


@dataclass(frozen=True)
class Sent:
    """Where a job is stored. For a `duplicate` of an id, that is the place of the earlier job."""

    partition: int
    offset: int
    duplicate: bool


class Client:
    """The connections to a cluster. Threads can share a client, and it works after a fork.

    `url` names one node or several, as a list or with commas. `ca`, `cert` and `key` are files in PEM format, and `tls`
    requires TLS without them. A request is repeated for `timeout` seconds. Defaults come from the variables `LAMINARMQ_*`.
    """

    def __init__(
        self,
        url: str | Sequence[str] | None = None,
        *,
        user: str | None = None,
        password: str | None = None,
        token: str | None = None,
        ca: File | None = None,
        cert: File | None = None,
        key: File | None = None,
        tls: bool = False,
        timeout: float = 60,
    ) -> None:
        if not 0 < timeout <= TIMEOUT_SECONDS_MAX:
            raise ConfigurationError(f"the timeout is {timeout}; choose more than 0 and at most {TIMEOUT_SECONDS_MAX} seconds")
        urls = parse_urls(url)
        login = Login(user, password, token).with_urls(urls)
        self._nodes = Nodes(urls, tls_context(urls, tls, ca, cert, key), login, timeout)

    def send(self, queue: str, value: object, **options: Unpack[SendOptions]) -> Sent:
        """Returns once the job is on disk. Bytes and text are stored as they are, and other values as JSON."""
        if unknown := options.keys() - SendOptions.__optional_keys__:
            raise TypeError(f"send() has no argument {min(unknown)!r}")
        timing = _timing(options.get("delay"), options.get("at"))
        line = _line(value, options.get("key"), options.get("headers") or {})
        with _producer() as producer:
            query = {"id": options.get("id"), **timing, **producer}
            request = Request(
                f"send a job to {queue!r}", f"{queue_path(queue)}/jobs", line, query, media_type="application/jsonl"
            )
            [place] = self._nodes.call(request)["records"]
        return Sent(place["partition"], place["offset"], bool(place.get("duplicate")))


@functools.cache
def default_client() -> Client:
    return Client()


def send(queue: str, value: object, **options: Unpack[SendOptions]) -> Sent:
    """Calls `Client.send` of a client that has the settings of the environment."""
    return default_client().send(queue, value, **options)


def _timing(delay: float | timedelta | None, at: datetime | None) -> dict[str, object]:
    if delay is not None and at is not None:
        raise ValueError("a job has both `delay` and `at`; pass one of them")
    if at is not None:
        return {"due": max(0, math.ceil(at.timestamp() * 1000))}
    return {} if delay is None else {"delay": f"{seconds(delay):.3f}"}


def _line(value: object, key: str | bytes | None, headers: Mapping[str, str | bytes]) -> bytes:
    if not isinstance(value, str | bytes | bytearray | memoryview):
        value = json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False)
    fields = [{"key": name, **_field("value", content)} for name, content in headers.items()]
    return json.dumps({**_field("value", value), **_field("key", key), "headers": fields}, ensure_ascii=False).encode()


def _field(name: str, content: str | bytes | bytearray | memoryview | None) -> dict[str, str | None]:
    if content is None or isinstance(content, str):
        return {name: content}
    return {f"{name}_base64": base64.b64encode(content).decode()}


@functools.lru_cache(maxsize=1)
def _idle_producers(pid: int) -> deque[tuple[str, int]]:
    """Names with their last sequence numbers. A forked process that used those of its parent would lose jobs as repetitions."""
    return deque(maxlen=IDLE_PRODUCERS_MAX)


# A process can get the id of an ancestor. The id remains the key, for servers that fork without running such hooks.
os.register_at_fork(after_in_child=_idle_producers.cache_clear)


@contextmanager
def _producer() -> Iterator[dict[str, object]]:
    """Lends a name to one request. Names are reused, because a partition remembers a limited number of them."""
    idle = _idle_producers(os.getpid())
    try:
        name, sequence = idle.pop()
    except IndexError:
        name, sequence = secrets.token_hex(16), 0
    try:
        yield {"producer": name, "sequence": sequence + 1}
    finally:
        idle.append((name, sequence + 1))
