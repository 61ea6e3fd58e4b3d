"""Sends requests to one node of a cluster, and moves on to the next node when that one fails."""

import json
import os
import random
import ssl
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import SplitResult, quote, urlencode

import urllib3
from urllib3.exceptions import ConnectTimeoutError, HTTPError, SSLError

from ._errors import BrokerError, Error, TlsError, UnavailableError
from ._settings import DEFAULT_PORT, Login

# A node waits 10 s for a leader before it responds with an error.
ATTEMPT_SECONDS = 15.0
CONNECT_SECONDS = 3.0
IDLE_CONNECTIONS_MAX = 64
RETRIED_STATUSES = (408, 429, 502, 503, 504)


@dataclass
class Request:
    action: str
    """Completes "cannot ..." in errors."""
    path: str
    body: bytes | None = None
    query: Mapping[str, object] = field(default_factory=dict)
    method: str = "POST"
    media_type: str = "application/json"


def queue_path(queue: str) -> str:
    return f"queues/{quote(queue, safe='')}"


def pauses() -> Iterator[float]:
    """Seconds between attempts. The jitter keeps the clients of a restarted node apart."""
    pause = 0.02
    while True:
        yield random.uniform(pause / 2, pause)
        pause = min(pause * 2, 1.0)


class Nodes:
    def __init__(self, urls: list[SplitResult], context: ssl.SSLContext | None, login: Login, timeout: float) -> None:
        self.timeout = timeout
        self._urls, self._context, self._login = urls, context, login
        self._headers = login.headers()
        self._current = 0
        self._open_pools()

    def _open_pools(self) -> None:
        self._pools = [self._pool(url) for url in self._urls]
        self._pid = os.getpid()

    def _pool(self, url: SplitResult) -> urllib3.HTTPConnectionPool:
        host, port = url.hostname or "", url.port or (None if url.scheme else DEFAULT_PORT)
        if self._context:
            return urllib3.HTTPSConnectionPool(host, port, maxsize=IDLE_CONNECTIONS_MAX, ssl_context=self._context)
        return urllib3.HTTPConnectionPool(host, port, maxsize=IDLE_CONNECTIONS_MAX)

    def call(self, request: Request) -> dict[str, Any]:
        """Repeats the unchanged request until the timeout."""
        deadline = time.monotonic() + self.timeout
        # A frozen node must leave time for the others.
        seconds = min(ATTEMPT_SECONDS, self.timeout / len(self._urls))
        may_be_stored = False
        backoff = pauses()
        while True:
            try:
                return self.attempt(request, max(0.01, min(seconds, deadline - time.monotonic())))
            except Error as error:
                error.may_be_stored = may_be_stored = may_be_stored or error.may_be_stored
                if not isinstance(error, UnavailableError):
                    raise
                pause = max(next(backoff), error.retry_after)
                if time.monotonic() + pause >= deadline:
                    effect = "may have taken effect" if may_be_stored else "has had no effect"
                    error.args = (f"{error}. The request {effect}; check the URL and the cluster",)
                    raise
            time.sleep(pause)

    def attempt(self, request: Request, seconds: float) -> dict[str, Any]:
        index, headers = self._current, self._headers
        try:
            response = self._exchange(index, request, seconds)
            if response.status == 401:
                # The password or the token in a file may have been replaced.
                self._headers = self._login.headers()
                if self._headers != headers:
                    response = self._exchange(index, request, seconds)
            return _parse(request, response)
        except UnavailableError:
            if self._current == index:
                self.move_on()
            raise

    def move_on(self) -> None:
        self._current = (self._current + 1) % len(self._urls)

    def _exchange(self, index: int, request: Request, seconds: float) -> urllib3.BaseHTTPResponse:
        if self._pid != os.getpid():
            self._open_pools()
        pool = self._pools[index]
        query = urlencode({name: value for name, value in request.query.items() if value is not None})
        target = f"{self._urls[index].path.rstrip('/')}/v1/{request.path}?{query}".removesuffix("?")
        headers = self._headers | {"Content-Type": request.media_type}
        timeout = urllib3.Timeout(connect=min(CONNECT_SECONDS, seconds), read=seconds)
        try:
            return pool.urlopen(request.method, target, request.body, headers, retries=False, redirect=False, timeout=timeout)
        except HTTPError as cause:
            what = f"cannot {request.action} at {pool.host}:{pool.port}: {cause}"
            if _is_tls_mismatch(cause):
                raise TlsError(f"{what}; check that the node has TLS, and name its CA in LAMINARMQ_TLS_CA") from cause
            error = UnavailableError(what)
            error.may_be_stored = not isinstance(cause, ConnectTimeoutError)
            raise error from cause


def _is_tls_mismatch(error: HTTPError) -> bool:
    """A node that dies also causes errors of TLS, but none with these reasons."""
    cause = error.args[0] if isinstance(error, SSLError) else None
    reason = getattr(cause, "reason", None) or ""
    is_mismatch = reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "TLSV1_ALERT_UNKNOWN_CA") or "CERTIFICATE" in reason
    return is_mismatch or isinstance(cause, ValueError)


def _parse(request: Request, response: urllib3.BaseHTTPResponse) -> dict[str, Any]:
    document = None
    with suppress(ValueError):
        document = json.loads(response.data)
    if isinstance(document, dict) and response.status < 300:
        return document
    problem = document if isinstance(document, dict) else {}
    detail = problem.get("detail", "the response is not from the HTTP API of a broker; check the URL and its scheme")
    error: Error = BrokerError(request.action, response.status, problem.get("code", ""), detail)
    if response.status in RETRIED_STATUSES:
        error = UnavailableError(str(error))
        if response.status == 429 and (seconds := response.headers.get("Retry-After", "")).isdecimal():
            error.retry_after = int(seconds)
    error.may_be_stored = response.status >= 500 and response.status != 507
    raise error
