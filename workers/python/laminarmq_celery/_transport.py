"""The transport for kombu. Its base class routes messages within the process, and each consuming channel has a `Receiver`."""

import functools
import os
import queue
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, override

from amqp.protocol import queue_declare_ok_t
from kombu import Connection
from kombu.asynchronous import Hub
from kombu.exceptions import OperationalError
from kombu.transport import virtual
from kombu.utils import json
from laminarmq_worker import Client, Error, _queues
from laminarmq_worker._leases import ACCEPT, RETURN, Outcome, failure_of, log
from laminarmq_worker._receiver import Receiver

from ._checks import check_connection, is_checking
from ._message import Message, due_time

# Also for "no limit". The pipe of a transport has space for a byte for each of these jobs.
PREFETCH_MAX = 4096
TLS_SETTINGS = {"ca_certs": "ca", "certfile": "cert", "keyfile": "key"}
CLIENT_OPTIONS = ("ca", "cert", "key", "token", "timeout")


class UnsupportedError(Error):
    """Celery has asked for a feature that the queues of laminarmq lack."""


class Channel(virtual.Channel):
    connection: Transport
    abort: type[BaseException] | None = None
    """Silently ends a returned task that the pool of this channel's worker is about to start."""

    def __init__(self, connection: Transport, **kwargs: object) -> None:
        super().__init__(connection, **kwargs)
        self._receiver: Receiver | None = None
        self._prefetch = PREFETCH_MAX
        self._callbacks: dict[str, tuple[Callable[[Message], object], bool]] = {}
        self._unacknowledged: dict[str, Message] = {}

    @override
    def exchange_declare(self, exchange: str | None = None, type: str = "direct", *args: Any, **kwargs: Any) -> None:
        if type not in self.connection.implements.exchange_type:
            raise UnsupportedError(
                f"cannot declare {exchange!r}: laminarmq has no {type} exchanges, which remote control and broadcasts need; "
                "manage queues with `laminarmq queue`"
            )
        super().exchange_declare(exchange, type, *args, **kwargs)

    @override
    def queue_declare(self, queue: str | None = None, passive: bool = False, **kwargs: Any) -> queue_declare_ok_t:
        """The queue is created when a request misses it."""
        if not queue or kwargs.get("auto_delete") or kwargs.get("exclusive"):
            raise UnsupportedError(
                f"cannot declare {queue!r}: laminarmq has no temporary queues, which rpc:// results, remote control and "
                "monitors of events need; use another result backend, and `laminarmq queue` or the console"
            )
        if passive:
            return super().queue_declare(queue, passive)
        self.connection.declared.add(queue)
        return queue_declare_ok_t(queue, 0, 0)

    def _has_queue(self, queue: str, **kwargs: object) -> bool:
        return _queues.describe(self.connection.http, queue) is not None

    def _size(self, queue: str) -> int:
        return (_queues.describe(self.connection.http, queue) or {}).get("ready") or 0

    def _purge(self, queue: str) -> int:
        return _queues.purge(self.connection.http, queue)

    @override
    def basic_publish(self, message: Any, exchange: str, routing_key: str, **kwargs: Any) -> None:
        queues = self._lookup(exchange, routing_key)
        # Events have no queue, and are dropped.
        if not queues and "task" in message["headers"]:
            raise UnsupportedError(f"no queue of this process is bound to {exchange!r} by {routing_key!r}; name the task's queue")
        if message["properties"].get("priority"):
            _warn_of_priorities()
        # Text stays readable in the console, and does not grow by a third.
        if not isinstance(message["body"], str):
            message["body"], message["properties"]["body_encoding"] = self.encode_body(message["body"], self.body_encoding)
        for name in queues:
            send = _queues.send if name in self.connection.declared else Client.send
            with _as_operational_error():
                send(self.connection.http, name, json.dumps(message), at=due_time(message))

    @override
    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        self._prefetch = min(prefetch_count or PREFETCH_MAX, PREFETCH_MAX)
        self._listen()

    @override
    def basic_consume(self, queue: str, no_ack: bool, callback: Any, consumer_tag: Any, **kwargs: Any) -> str:
        transport = self.connection
        self._receiver = self._receiver or Receiver(
            transport.http._nodes,
            on_ready=functools.partial(transport.announce, self.deliver),
            on_missing=lambda: _queues.create_missing(transport.http, list(self._callbacks)),
            is_for_framework=True,
        )
        self._tag_to_queue[consumer_tag] = queue
        self._callbacks[queue] = (callback, no_ack)
        self._listen()
        return str(consumer_tag)

    @override
    def basic_cancel(self, consumer_tag: str) -> None:
        self._callbacks.pop(self._tag_to_queue.pop(consumer_tag, ""), None)
        self._listen()

    @override
    def basic_get(self, queue: str, no_ack: bool = False, **kwargs: Any) -> None:
        raise UnsupportedError(f"cannot get a single message of {queue!r} with this transport; use a consumer")

    def _listen(self) -> None:
        if self._receiver:
            # Equal weights, since Celery prefers none of its queues.
            self._receiver.listen([f"{name}:1" for name in self._callbacks], self._prefetch)

    def deliver(self) -> None:
        """Passes one received job to its consumer."""
        if not self._receiver or not (job := self._receiver.take(0)):
            return
        if job.queue not in self._callbacks:
            return self._receiver.finish(job, RETURN)
        try:
            message = Message(job, self)
        except Exception as error:
            log.error("%r is not a message of Celery, and becomes a dead letter: %r", job, error)
            return self._receiver.finish(job, failure_of("reject", error))
        callback, no_ack = self._callbacks[job.queue]
        self._unacknowledged[job.receipt] = message
        if no_ack:
            self.basic_ack(job.receipt)
        try:
            callback(message)
        except Exception as error:
            # This ends the worker. The delivery must count, or the job would end each of its successors too.
            self._finish(message, failure_of("release", error))
            raise

    @override
    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        if message := self._unacknowledged.get(delivery_tag):
            self._finish(message, message.failed(message.outcome) if message.outcome else ACCEPT)

    @override
    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        """The delivery counts, so that a task that always kills its process becomes a dead letter."""
        if message := self._unacknowledged.get(delivery_tag):
            self._finish(message, message.failed("release" if requeue else message.outcome or "reject"))

    def _finish(self, message: Message, outcome: Outcome) -> None:
        if self._receiver and self._unacknowledged.pop(message.job.receipt, None):
            self._receiver.finish(message.job, outcome)

    def return_unstarted(self) -> None:
        """Also ends the polls. Any thread may call it."""
        if self._receiver:
            self._receiver.stop()
        for message in list(self._unacknowledged.values()):
            if message.take_claim():
                self._finish(message, RETURN)

    @override
    def close(self) -> None:
        if self._receiver:
            self._receiver.stop()
            for message in list(self._unacknowledged.values()):
                self._finish(message, message.failed("release") if message.has_started else RETURN)
            self._receiver.close()
        super().close()


class Transport(virtual.Transport):
    Channel = Channel
    can_parse_url = True
    driver_type = driver_name = "laminarmq"
    implements = virtual.Transport.implements.extend(asynchronous=True)

    def __init__(self, client: Connection, **kwargs: object) -> None:
        super().__init__(client, **kwargs)
        self.declared: set[str] = set()
        # A `deliver` for each job that waits. With an event loop, the pipe has a byte for each of them.
        self._ready = queue.SimpleQueue[Callable[[], None]]()
        self._pipe: tuple[int, int] | None = None
        self._hub: Hub | None = None

    @functools.cached_property
    def http(self) -> Client:
        return _client(self.client)

    @override
    def establish_connection(self) -> Any:
        if is_checking.get():
            check_connection(self.http)
        return super().establish_connection()

    @override
    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        return uri if include_password else re.sub(r"(://[^:]*:).*@", lambda match: f"{match[1]}{mask}@", uri)

    def announce(self, deliver: Callable[[], None], count: int) -> None:
        for _ in range(count):
            self._ready.put(deliver)
        if self._pipe:
            os.write(self._pipe[1], bytes(count))

    @override
    def drain_events(self, connection: Connection, timeout: float | None = None, **kwargs: Any) -> None:
        try:
            deliver = self._ready.get(timeout=timeout)
        except queue.Empty:
            raise TimeoutError from None
        deliver()

    @override
    def register_with_event_loop(self, connection: object, loop: Hub) -> None:
        self._pipe, self._hub = self._pipe or os.pipe(), loop
        loop.add_reader(self._pipe[0], self._on_readable, self._pipe[0])

    def _on_readable(self, pipe: int) -> None:
        """One job for each turn of the loop, which must acknowledge a task of the solo pool before the next one starts."""
        os.read(pipe, 1)
        if not self._ready.empty():
            deliver = self._ready.get()
            deliver()

    @override
    def close_connection(self, connection: Connection) -> None:
        super().close_connection(connection)
        if self._pipe and self._hub:
            self._hub.remove(self._pipe[0])
            for end in self._pipe:
                os.close(end)
            self._pipe = None


def _client(connection: Any) -> Client:
    """Takes the nodes from all URLs of the connection."""
    urls = [url.strip() for text in (connection.hostname, *connection.alt) for url in text.split(",")]
    options = {name: value for name, value in connection.transport_options.items() if name in CLIENT_OPTIONS}
    if isinstance(connection.ssl, dict):
        options |= {name: connection.ssl[setting] for setting, name in TLS_SETTINGS.items() if setting in connection.ssl}
    has_tls = bool(connection.ssl) or any(url.lower().startswith("laminarmqs:") for url in urls)
    nodes = dict.fromkeys(re.sub(r"(?i)^laminarmqs?://", "", url) for url in urls)
    return Client([node for node in nodes if node], user=connection.userid, password=connection.password, tls=has_tls, **options)


@contextmanager
def _as_operational_error() -> Iterator[None]:
    """Applications expect this type from a send. Unlike after a connection error, kombu does not send the task again."""
    try:
        yield
    except Error as error:
        raise OperationalError(str(error)) from error


@functools.cache
def _warn_of_priorities() -> None:
    log.warning("laminarmq ignores the priority of a task; route urgent tasks to a queue with its own workers")
