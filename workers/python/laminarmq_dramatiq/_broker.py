"""Maps each queue of Dramatiq to one queue of laminarmq. Delays are due times there, so there are no delay queues."""

import threading
import time
from collections.abc import Sequence
from typing import Any, override

from dramatiq import Broker, Consumer, Message, Middleware
from dramatiq.errors import BrokerConnectionError, QueueJoinTimeout
from laminarmq_worker import Client, ConfigurationError, UnavailableError, _queues
from laminarmq_worker._nodes import pauses

from ._consumer import Delivery, QueueConsumer
from ._process import ExitOnError


class LaminarmqBroker(Broker):
    """`url` is as for `Client`. For other settings than those of the environment, pass a `client` instead."""

    def __init__(
        self, url: str | Sequence[str] | None = None, *, client: Client | None = None, middleware: list[Middleware] | None = None
    ) -> None:
        if url and client:
            raise ConfigurationError("the broker has both a URL and a client; pass the URL to the client")
        self.client = client or Client(url)
        self._thread = threading.local()
        super().__init__(middleware)
        self._exit = ExitOnError()
        self.add_middleware(self._exit)

    @override
    def close(self) -> None:
        """The last call of a worker process, which exits with a failure if this raises an error."""
        if self._exit.error:
            raise self._exit.error

    @override
    def declare_queue(self, queue_name: str) -> None:
        """Actors are declared during an import, so the queue is created later, when a request misses it."""
        if queue_name not in self.queues:
            self.emit_before("declare_queue", queue_name)
            self.queues[queue_name] = None
            self.emit_after("declare_queue", queue_name)

    @override
    def consume(self, queue_name: str, prefetch: int = 1, timeout: int = 30_000) -> Consumer:
        return QueueConsumer(self.client, queue_name, prefetch, timeout / 1000, self._exit.on_error)

    @override
    def enqueue(self, message: Message[Any], *, delay: int | None = None) -> Message[Any]:
        self.emit_before("enqueue", message, delay)
        try:
            _queues.send(self.client, message.queue_name, message.encode(), delay=delay / 1000 if delay else None)
        except Exception as error:
            self._thread.send_error = error
            if isinstance(error, UnavailableError):
                raise BrokerConnectionError(error) from error
            raise
        self.emit_after("enqueue", message, delay)
        return message

    @override
    def emit_after(self, signal: str, *args: Any, **kwargs: Any) -> None:
        """Dramatiq only logs that a middleware could not send a retry, and acknowledges the message, which would lose it."""
        if signal != "process_message" or not isinstance(args[0], Delivery):
            return super().emit_after(signal, *args, **kwargs)
        self._thread.send_error = None
        super().emit_after(signal, *args, **kwargs)
        args[0].send_error = self._thread.send_error

    @override
    def flush(self, queue_name: str) -> None:
        """Removes the dead letters too, as Dramatiq's own brokers do."""
        for queue in (queue_name, f"dlq.{queue_name}"):
            _queues.purge(self.client, queue)

    @override
    def flush_all(self) -> None:
        for queue_name in self.get_declared_queues():
            self.flush(queue_name)

    @override
    def join(self, queue_name: str, *, timeout: int | None = None) -> None:
        """Waits until the queue has no unfinished message, including delayed ones. `timeout` is in milliseconds."""
        start = time.monotonic()
        backoff = pauses()
        while queue := _queues.describe(self.client, queue_name):
            if all(queue[state] == 0 for state in ("ready", "held", "delayed", "failed")):
                return
            if timeout is not None and time.monotonic() - start >= timeout / 1000:
                raise QueueJoinTimeout(queue_name)
            time.sleep(min(next(backoff), 0.1))
