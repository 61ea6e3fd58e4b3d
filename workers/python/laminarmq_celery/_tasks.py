"""Adapts the tasks of a worker that uses this transport. At the start of the worker, its settings and tasks are complete."""

import functools
from typing import Any, override

from billiard.einfo import ExceptionInfo, ExceptionWithTraceback  # type: ignore[attr-defined]
from celery import Task
from celery.app.annotations import resolve_all
from celery.exceptions import Ignore, OperationalError, Reject, Retry, TimeLimitExceeded, WorkerLostError
from celery.worker import WorkController
from celery.worker.request import Request
from kombu.utils.imports import symbol_by_name
from laminarmq_worker._leases import log

from ._shutdown import Returnable
from ._transport import Transport

# With these, a task is finished at the broker only after it has run.
SAFE_DEFAULTS = ("acks_late", "reject_on_worker_lost")


def prepare_worker(sender: WorkController, **_: object) -> None:
    app: Any = sender.app
    with app.connection_for_read() as connection:
        if not isinstance(connection.transport, Transport):
            return
    tasks = list(app.tasks.values())
    for option in SAFE_DEFAULTS:
        if not app.conf.value_set_for(f"task_{option}"):
            app.conf[f"task_{option}"] = True
            for task in tasks:
                if not _sets_itself(task, option):
                    setattr(task, option, True)
    for task in tasks:
        task.Request = _reporting(symbol_by_name(task.Request))
    if getattr(sender, "task_events", False):
        log.warning("laminarmq drops the events of tasks; watch the queues in its console or its metrics")


def _sets_itself(task: Any, option: str) -> bool:
    """Whether the option comes from the task's decorator, its classes or an annotation, rather than from Celery's default."""
    if option in vars(task) or any(option in annotation for annotation in resolve_all(task.app.annotations, task)):
        return True
    # Celery copies its defaults into the class of a task, just after it has added `__bound__` there.
    for cls in type(task).__mro__:
        names = [*vars(cls), "__bound__"]
        if cls is not Task and vars(cls).get(option) is not None and names.index(option) < names.index("__bound__"):
            return True
    return False


class _Reporting(Returnable):
    """Notes on the message what its acknowledgement does not say."""

    _is_cancelled = False

    @override
    def cancel(self, pool: Any, *args: Any, **kwargs: Any) -> None:
        """A pool of greenlets reports a task that it has killed as a success. In other pools, a success is real."""
        self._is_cancelled = True
        if pool.is_green:
            self.message.fail("Celery has cancelled the task", outcome="release")
        super().cancel(pool, *args, **kwargs)

    @override
    def on_timeout(self, soft: bool, timeout: float) -> None:
        if not soft:
            self.message.fail(repr(TimeLimitExceeded(timeout)))
        super().on_timeout(soft, timeout)

    @override
    def on_failure(self, exc_info: ExceptionInfo, send_failed_event: bool = True, return_ok: bool = False) -> None:
        error = exc_info.exception
        if isinstance(error, ExceptionWithTraceback):
            error = error.exc
        if not isinstance(error, (Retry, Ignore, *self.task.throws)):
            self.message.fail(repr(error), exc_info.traceback, "release" if self._is_cancelled else _outcome_after(error))
        super().on_failure(exc_info, send_failed_event, return_ok)


def _outcome_after(error: BaseException | None) -> str | None:
    # Celery acknowledges the task of a lost process if it has succeeded after all, or was sent again.
    if isinstance(error, WorkerLostError):
        return None
    # If `retry` cannot send the new job, the queue retries this one.
    return "release" if isinstance(error, Reject) and isinstance(error.args[0], OperationalError) else "reject"


@functools.cache
def _reporting(base: type[Request]) -> type[Request]:
    """Keeps a class of the application."""
    return base if issubclass(base, _Reporting) else type(base.__name__, (_Reporting, base), {})
