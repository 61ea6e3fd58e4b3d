"""Returns prefetched tasks when a shutdown begins. Celery would keep them until its last running task has ended."""

import threading
from queue import SimpleQueue
from typing import Any, override

from celery import signals
from celery.concurrency.thread import TaskPool as ThreadPool
from celery.exceptions import TaskRevokedError
from celery.worker.request import Request
from celery.worker.state import reserved_requests

from ._transport import Channel


class Returnable(Request):
    """A task is either started or returned: whichever comes first takes the claim of its message."""

    # The pool of threads has its own queue of tasks. The others get a task only when they can start it.
    waits_in_pool = False

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.message.claim = threading.Lock()

    @override
    def revoked(self) -> bool:
        """Celery asks this of a reserved task just before it passes the task to the pool."""
        if super().revoked():
            return True
        return not self.waits_in_pool and self in reserved_requests and not self.message.take_claim()

    @override
    def on_accepted(self, pid: Any, time_accepted: float) -> None:
        if self.waits_in_pool and not self.message.take_claim():
            raise TaskRevokedError(self.id)
        self.message.has_started = True
        super().on_accepted(pid, time_accepted)


def watch_for_shutdown(sender: Any, **_: object) -> None:
    """`sender` is the consumer of a worker. A task may block the main thread, and a signal handler must not take locks."""
    channel = sender.task_consumer.channel
    if not isinstance(channel, Channel):
        return
    Returnable.waits_in_pool = isinstance(sender.pool, ThreadPool)
    shutdowns = SimpleQueue[None]()

    def watch() -> None:
        shutdowns.get()
        channel.return_unstarted()

    signals.worker_shutting_down.connect(lambda **_: shutdowns.put(None), weak=False)
    threading.Thread(target=watch, name="laminarmq-shutdown", daemon=True).start()
