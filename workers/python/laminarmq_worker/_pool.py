"""Makes requests to one node, on connections that are kept alive. With urllib3, a send took twice the processor time."""

import selectors
import ssl
import weakref
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import NamedTuple
from urllib.parse import SplitResult, urlencode

from ._errors import Error, TlsError, UnavailableError
from ._settings import DEFAULT_PORT

CONNECT_SECONDS = 3.0
IDLE_CONNECTIONS_MAX = 64


@dataclass
class Request:
    action: str
    """Completes "cannot ..." in errors."""
    path: str
    body: bytes | None = None
    query: Mapping[str, object] = field(default_factory=dict)
    method: str = "POST"
    media_type: str = "application/json"


class Response(NamedTuple):
    status: int
    retry_after: str
    body: bytes


class Pool:
    def __init__(self, url: SplitResult, context: ssl.SSLContext | None) -> None:
        self._host, self._prefix, self._context = url.hostname or "", url.path.rstrip("/"), context
        self._port = url.port or {"http": 80, "https": 443}.get(url.scheme, DEFAULT_PORT)
        self._idle: deque[HTTPConnection] = deque()
        weakref.finalize(self, _close_all, self._idle).atexit = False

    def exchange(self, request: Request, headers: dict[str, str], seconds: float) -> Response:
        query = urlencode({name: value for name, value in request.query.items() if value is not None})
        target = f"{self._prefix}/v1/{request.path}?{query}".removesuffix("?")
        connection = None
        try:
            connection = self._take_idle() or self._connect(min(CONNECT_SECONDS, seconds))
            connection.sock.settimeout(seconds)
            # A node rejects a large body without reading it.
            with suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
                connection.request(request.method, target, request.body, headers | {"Content-Type": request.media_type})
            response = connection.getresponse()
            result = Response(response.status, response.getheader("Retry-After", ""), response.read())
        except (OSError, HTTPException) as cause:
            if connection:
                connection.close()
            raise self._error(request, cause, is_sent=connection is not None) from cause
        if connection.sock and len(self._idle) < IDLE_CONNECTIONS_MAX:
            self._idle.append(connection)
        else:
            connection.close()
        return result

    def _take_idle(self) -> HTTPConnection | None:
        with suppress(IndexError):
            while _has_ended(connection := self._idle.pop()):
                connection.close()
            return connection
        return None

    def _connect(self, seconds: float) -> HTTPConnection:
        if self._context:
            connection: HTTPConnection = HTTPSConnection(self._host, self._port, timeout=seconds, context=self._context)
        else:
            connection = HTTPConnection(self._host, self._port, timeout=seconds)
        connection.connect()
        return connection

    def _error(self, request: Request, cause: Exception, is_sent: bool) -> Error:
        what = f"cannot {request.action} at {self._host}:{self._port}: {str(cause).strip()!r}"
        # A node that dies also causes errors of TLS, but none with these reasons.
        reason = (isinstance(cause, ssl.SSLError) and getattr(cause, "reason", None)) or ""
        if reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "TLSV1_ALERT_UNKNOWN_CA") or "CERTIFICATE" in reason:
            return TlsError(f"{what}; check that the node has TLS, and name its CA in LAMINARMQ_TLS_CA")
        error = UnavailableError(what)
        error.may_be_stored = is_sent
        return error


def _has_ended(connection: HTTPConnection) -> bool:
    """An idle connection has nothing to read but its end."""
    with selectors.DefaultSelector() as selector:
        selector.register(connection.sock, selectors.EVENT_READ)
        return bool(selector.select(0))


def _close_all(connections: deque[HTTPConnection]) -> None:
    for connection in connections:
        connection.close()
