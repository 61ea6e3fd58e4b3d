"""Returns prefetched tasks when a shutdown begins. Celery would keep them until its last running task has ended."""

import functools
import threading
from queue import SimpleQueue
from typing import Any, override

from celery import signals
from celery.concurrency.thread import TaskPool as ThreadPool
from celery.worker.request import Request
from celery.worker.state import reserved_requests
from kombu.utils.imports import symbol_by_name

from ._transport import Channel


class Returnable(Request):
    """A task is either started or returned: whichever comes first takes the claim of its message."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.message.claim = threading.Lock()
        self._abort: type[BaseException] | None = self.message.channel.abort
        self._has_claim = False

    def _may_start(self) -> bool:
        self._has_claim = self._has_claim or self.message.take_claim()
        return self._has_claim

    @override
    def revoked(self) -> bool:
        """Celery asks this of a reserved task just before it passes the task to the pool."""
        return bool(super().revoked()) or (not self._abort and self in reserved_requests and not self._may_start())

    @override
    def on_accepted(self, pid: Any, time_accepted: float) -> None:
        if self._abort and not self._may_start():
            raise self._abort
        self.message.has_started = True
        super().on_accepted(pid, time_accepted)


def watch_for_shutdown(sender: Any, **_: object) -> None:
    """`sender` is the consumer of a worker. A task may block the main thread, and a signal handler must not take locks."""
    channel, worker = sender.task_consumer.channel, sender.controller
    if not isinstance(channel, Channel):
        return
    channel.abort = _abort_of(sender.pool)
    shutdowns = SimpleQueue[None]()
    wait_for_soft_shutdown = worker.wait_for_soft_shutdown

    def watch() -> None:
        shutdowns.get()
        channel.return_unstarted()

    @functools.wraps(wait_for_soft_shutdown)
    def begin_cold_shutdown() -> None:
        shutdowns.put(None)
        wait_for_soft_shutdown()

    # A cold shutdown sends the signal only at its end.
    worker.wait_for_soft_shutdown = begin_cold_shutdown
    signals.worker_shutting_down.connect(lambda **_: shutdowns.put(None), weak=False)
    threading.Thread(target=watch, name="laminarmq-shutdown", daemon=True).start()


def _abort_of(pool: Any) -> type[BaseException] | None:
    """Tasks also wait within the pools of threads and greenlets. The others get a task only when they can start it."""
    if pool.is_green:
        return symbol_by_name("greenlet:GreenletExit")  # type: ignore[no-any-return]
    return InterruptedError if isinstance(pool, ThreadPool) else None
