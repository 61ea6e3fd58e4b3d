"""Sends requests to one node of a cluster, and moves on to the next node when that one fails."""

import json
import os
import random
import ssl
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Any
from urllib.parse import SplitResult, quote

from ._errors import BrokerError, Error, UnavailableError
from ._pool import CONNECT_SECONDS, Pool, Request, Response
from ._settings import Login

# A node waits 10 s for a leader before it responds with an error.
ATTEMPT_SECONDS = 15.0
RETRIED_STATUSES = (408, 429, 502, 503, 504)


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
        """A forked process must not share the connections of its parent."""
        self._pools = [Pool(url, self._context) for url in self._urls]
        self._pid = os.getpid()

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

    def check_connection(self) -> None:
        """Tries each node once, with a request that needs a valid login but no right."""
        request = Request("connect", "session", method="GET")
        for _ in self._urls[1:]:
            with suppress(UnavailableError):
                self.attempt(request, CONNECT_SECONDS)
                return
        self.attempt(request, CONNECT_SECONDS)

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

    def _exchange(self, index: int, request: Request, seconds: float) -> Response:
        if self._pid != os.getpid():
            self._open_pools()
        return self._pools[index].exchange(request, self._headers, seconds)


def _parse(request: Request, response: Response) -> dict[str, Any]:
    document = None
    with suppress(ValueError):
        document = json.loads(response.body)
    if isinstance(document, dict) and response.status < 300:
        return document
    problem = document if isinstance(document, dict) else {}
    detail = problem.get("detail", "the response is not from the HTTP API of a broker; check the URL and its scheme")
    error: Error = BrokerError(request.action, response.status, problem.get("code", ""), detail)
    if response.status in RETRIED_STATUSES:
        error = UnavailableError(str(error))
        if response.status == 429 and response.retry_after.isdecimal():
            error.retry_after = int(response.retry_after)
    error.may_be_stored = response.status >= 500 and response.status != 507
    raise error
