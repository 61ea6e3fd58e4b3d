"""Extends the leases of one queue, and reports its outcomes.

One request is in flight at a time, and takes all that has come up since the previous one. A job is in `_held` until it has an
outcome, and then in `_outcomes` until the broker has responded for it. The thread runs while either has a job.
"""

import json
import logging
import threading
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ._errors import BrokerError, Error, UnavailableError
from ._job import Job
from ._nodes import ATTEMPT_SECONDS, RETRIED_STATUSES, Nodes, pauses, queue_path
from ._pool import Request

type Outcome = dict[str, object]

# The limits of the broker for a request, with space for the brackets, and for what a dead letter keeps.
BATCH_OUTCOMES_MAX = 500
BATCH_BYTES_MAX = 250_000
REASON_CHARACTERS_MAX = 200
DETAIL_CHARACTERS_MAX = 8192
# A lease then outlasts an attempt at a frozen node, and the next attempt.
EXTENSIONS_PER_LEASE = 3
# A busy worker would otherwise start a thread for each job.
IDLE_SECONDS = 5

ACCEPT: Outcome = {"outcome": "accept"}
RETURN: Outcome = {"outcome": "postpone", "delay": 0}

log = logging.getLogger("laminarmq")


def failure(outcome: str, reason: str, detail: str = "") -> Outcome:
    """`outcome` is `release` or `reject`."""
    reason, detail = (text.encode(errors="backslashreplace").decode() for text in (reason, detail))
    if len(detail) > DETAIL_CHARACTERS_MAX:
        half = DETAIL_CHARACTERS_MAX // 2
        detail = f"{detail[:half]}\n...\n{detail[-half:]}"
    return {"outcome": outcome, "reason": reason[:REASON_CHARACTERS_MAX], "detail": detail or None}


def failure_of(outcome: str, error: BaseException) -> Outcome:
    trace = traceback.TracebackException.from_exception(error)
    return failure(outcome, f"{type(error).__name__}: {trace}", "".join(trace.format()))


@dataclass(slots=True)
class _Lease:
    job: Job
    seconds: float
    extend_at: float


class Leases:
    """`on_report` is called after each request."""

    def __init__(self, nodes: Nodes, queue: str, linger: float, on_report: Callable[[], None]) -> None:
        self._nodes, self._queue, self._linger, self._on_report = nodes, queue, linger, on_report
        # Of the latest requests, in a row.
        self._failures = 0
        self._changed = threading.Condition()
        self._held: dict[str, _Lease] = {}
        self._outcomes: dict[str, bytes] = {}
        self._attempt_seconds = ATTEMPT_SECONDS
        # When the thread wakes by itself; None while there is no thread.
        self._wake_at: float | None = None

    @property
    def is_behind(self) -> bool:
        """If so, further jobs would probably run in vain, and use up their deliveries."""
        return self._failures > 0 or len(self._outcomes) >= BATCH_OUTCOMES_MAX

    def hold(self, jobs: list[Job], seconds: float) -> None:
        interval = seconds / EXTENSIONS_PER_LEASE
        extend_at = time.monotonic() + interval
        with self._changed:
            self._held.update((job.receipt, _Lease(job, seconds, extend_at)) for job in jobs)
            self._attempt_seconds = max(1.0, interval)
            self._wake(extend_at)

    def finish(self, job: Job, outcome: Outcome) -> None:
        entry = _entry(job.receipt, outcome)
        with self._changed:
            self._held.pop(job.receipt, None)
            self._outcomes[job.receipt] = entry
            self._wake(0)

    def flush(self, deadline: float) -> None:
        with self._changed:
            if not self._changed.wait_for(lambda: not self._outcomes, deadline - time.monotonic()):
                log.warning("%d outcomes of %r are not stored, so their jobs may run again", len(self._outcomes), self._queue)

    def _wake(self, at: float) -> None:
        if self._wake_at is None:
            threading.Thread(target=self._run, name="laminarmq-leases", daemon=True).start()
            self._wake_at = 0
        elif at < self._wake_at:
            self._wake_at = 0
            self._changed.notify_all()

    def _run(self) -> None:
        backoff = pauses()
        while batch := self._next_batch():
            try:
                self._report(batch)
            except UnavailableError as error:
                log.log(logging.DEBUG if self._failures else logging.WARNING, "%s; the worker keeps trying", error)
                self._failures, pause = self._failures + 1, max(next(backoff), error.retry_after)
            else:
                self._failures, pause, backoff = 0, self._linger, pauses()
            self._on_report()
            time.sleep(pause)

    def _next_batch(self) -> dict[str, bytes]:
        """Waits for work. An empty batch ends the thread."""
        idle_until = time.monotonic() + IDLE_SECONDS
        with self._changed:
            while not (batch := self._due()):
                if not self._held and time.monotonic() >= idle_until:
                    self._wake_at = None
                    break
                self._wake_at = min((lease.extend_at for lease in self._held.values()), default=idle_until)
                self._changed.wait(self._wake_at - time.monotonic())
                self._wake_at = 0
            return batch

    def _due(self) -> dict[str, bytes]:
        now = time.monotonic()
        due = [lease for lease in self._held.values() if lease.extend_at <= now][:BATCH_OUTCOMES_MAX]
        extensions = {
            lease.job.receipt: _entry(lease.job.receipt, {"outcome": "extend", "lease": lease.seconds}) for lease in due
        }
        batch: dict[str, bytes] = {}
        size = 0
        # Outcomes come first, since the lease of a finished job is not extended while its outcome waits.
        for receipt, entry in (self._outcomes | extensions).items():
            size += len(entry) + 1
            if len(batch) == BATCH_OUTCOMES_MAX or size > BATCH_BYTES_MAX:
                break
            batch[receipt] = entry
        return batch

    def _report(self, batch: dict[str, bytes]) -> None:
        """Raises UnavailableError if a part of the batch must be repeated."""
        sent_at = time.monotonic()
        problems = self._post(batch)
        retried = {receipt for receipt, problem in problems.items() if is_temporary(problem["status"])}
        with self._changed:
            for receipt, entry in batch.items():
                if receipt not in retried:
                    self._settle(receipt, entry, problems.get(receipt), sent_at)
            self._changed.notify_all()
        if retried:
            # A node that has lost its cluster responds in this way.
            self._nodes.move_on()
            raise UnavailableError(f"{len(retried)} outcomes of {self._queue!r} are not stored yet")

    def _post(self, batch: dict[str, bytes]) -> dict[str, dict[str, Any]]:
        """Returns the problems by receipt."""
        body = b'{"outcomes":[%b]}' % b",".join(batch.values())
        request = Request(f"report outcomes to {self._queue!r}", f"{queue_path(self._queue)}/outcomes", body)
        # The limit grows, so that a node that is only slow gets to respond.
        seconds = min(ATTEMPT_SECONDS, self._attempt_seconds * (self._failures + 1))
        try:
            return {problem["receipt"]: problem for problem in self._nodes.attempt(request, seconds)["failures"]}
        except UnavailableError:
            raise
        except Error as error:
            if isinstance(error, BrokerError) and is_temporary(error.status):
                raise UnavailableError(str(error)) from error
            return dict.fromkeys(batch, {"status": 0, "code": "", "detail": str(error)})

    def _settle(self, receipt: str, entry: bytes, problem: dict[str, Any] | None, sent_at: float) -> None:
        if lease := self._held.get(receipt):
            lease.extend_at = sent_at + lease.seconds / EXTENSIONS_PER_LEASE
            if problem:
                del self._held[receipt]
                log.warning("the lease of %r is lost, so the job may run twice: %s", lease.job, problem["detail"])
        # If the entries differ, the job has ended while its extension was in flight.
        elif self._outcomes.get(receipt) is entry:
            del self._outcomes[receipt]
            if problem:
                # The repetition of a stored outcome is stale too.
                level = logging.INFO if problem["code"] == "stale_receipt" else logging.WARNING
                log.log(level, "an outcome for %r was rejected: %s", self._queue, problem["detail"])


def is_temporary(status: int) -> bool:
    """A worker outlasts more than a sender does: any fault of a node, and a full disk."""
    return status >= 500 or status in RETRIED_STATUSES


def _entry(receipt: str, outcome: Outcome) -> bytes:
    return json.dumps({"receipt": receipt, **outcome}).encode()
