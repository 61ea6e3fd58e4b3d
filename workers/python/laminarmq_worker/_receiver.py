"""Receives jobs in the background and holds their leases, for `Worker`, Celery and Dramatiq.

A job counts towards the limit from its arrival until `finish`. It waits in the inbox until `take` hands it out.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Sequence

from ._errors import BrokerError, Error, UnavailableError
from ._job import Job
from ._leases import RETURN, Leases, Outcome, is_temporary, log
from ._nodes import ATTEMPT_SECONDS, Nodes, pauses
from ._pool import Request

# A stop waits for the long poll in flight, because the jobs of an abandoned poll would use up a delivery.
POLL_SECONDS = 1
JOBS_PER_POLL_MAX = 500
# The pause of a framework after it has sent outcomes or emptied a queue. A request costs more than an empty task.
LINGER_SECONDS = 0.01
# A framework retries with new jobs, so one with this delivery has been in two processes that died.
SUSPECT_DELIVERIES = 3


class Receiver:
    """`on_ready` gets the number of new results for `take`. `on_missing` is called when a queue does not exist.

    A framework prefetches jobs. It gets one suspect at a time, so that the job that kills it takes no others to the dead letters.
    """

    def __init__(
        self,
        nodes: Nodes,
        on_ready: Callable[[int], object] = lambda count: None,
        on_missing: Callable[[], object] = lambda: None,
        is_for_framework: bool = False,
    ) -> None:
        self._nodes, self._on_ready, self._on_missing, self._is_for_framework = nodes, on_ready, on_missing, is_for_framework
        self._suspect: Job | None = None
        lock = threading.RLock()
        self._has_job, self._has_space = threading.Condition(lock), threading.Condition(lock)
        self._queues, self._limit, self._unfinished = "", 0, 0
        self._inbox: deque[Job] = deque()
        self._leases: dict[str, Leases] = {}
        self._error: Exception | None = None
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="laminarmq-receiver", daemon=True)
        self._thread.start()

    def listen(self, queues: Sequence[str], limit: int) -> None:
        """Sets the queues, each with an optional weight, and the most unfinished jobs."""
        with self._has_space:
            self._queues, self._limit = ",".join(queues), limit
            self._has_space.notify()

    def take(self, timeout: float | None = None) -> Job | None:
        """Returns None after the timeout or a stop. Raises the error that has ended the polls."""
        with self._has_job:
            self._has_job.wait_for(lambda: self._inbox or self._error or self._stopped.is_set(), timeout)
            if self._error:
                raise self._error
            return self._inbox.popleft() if self._inbox else None

    def finish(self, job: Job, outcome: Outcome) -> None:
        """Does not wait for the broker. It also works after `close`."""
        self._leases[job.queue].finish(job, outcome)
        with self._has_space:
            self._unfinished -= 1
            if job is self._suspect:
                self._suspect = None
            self._has_space.notify()

    def stop(self) -> None:
        """Ends the polls, and returns the jobs that were not taken. The others keep their leases."""
        with self._has_job:
            self._stopped.set()
            while self._inbox:
                self.finish(self._inbox.popleft(), RETURN)
            self._has_job.notify_all()
            self._has_space.notify()

    def close(self) -> None:
        """Stops, and waits until the outcomes so far are stored, or for the timeout of the client."""
        self.stop()
        self._thread.join()
        deadline = time.monotonic() + self._nodes.timeout
        for leases in self._leases.values():
            leases.flush(deadline)

    def _run(self) -> None:
        try:
            self._poll_until_stopped()
        except Exception as error:
            with self._has_job:
                self._error = error
                self._has_job.notify_all()
            self._on_ready(1)

    def _poll_until_stopped(self) -> None:
        backoff = None
        while request := self._next_request():
            try:
                self._poll(request)
            except Error as error:
                if not _can_wait(error):
                    raise
                if not backoff:
                    log.warning("%s; the worker keeps trying", error)
                    backoff = pauses()
                self._stopped.wait(max(next(backoff), error.retry_after if isinstance(error, UnavailableError) else 0))
            else:
                if backoff:
                    log.info("the worker receives jobs again")
                backoff = None

    def _next_request(self) -> Request | None:
        with self._has_space:
            self._has_space.wait_for(lambda: self._stopped.is_set() or self._may_poll())
            if self._stopped.is_set():
                return None
            limit = min(self._limit - self._unfinished, JOBS_PER_POLL_MAX)
            query = {"queues": self._queues, "limit": limit, "wait": POLL_SECONDS}
            return Request(f"receive jobs from {self._queues!r}", "receive", query=query)

    def _may_poll(self) -> bool:
        is_behind = any(leases.is_behind for leases in self._leases.values())
        return bool(self._queues) and self._unfinished < self._limit and not is_behind

    def _on_report(self) -> None:
        with self._has_space:
            self._has_space.notify()

    def _poll(self, request: Request) -> None:
        try:
            response = self._nodes.attempt(request, POLL_SECONDS + ATTEMPT_SECONDS)
        except BrokerError as error:
            if error.code == "unknown_queue" and self._on_missing():
                self._stopped.wait(next(pauses()))
                return
            raise
        if jobs := [Job._parse(job) for job in response["jobs"]]:
            self._admit(jobs, response["lease"])
            if self._is_for_framework and len(jobs) != request.query["limit"]:
                self._stopped.wait(LINGER_SECONDS)

    def _admit(self, jobs: list[Job], lease: float) -> None:
        """All jobs of a response are of one queue."""
        queue = jobs[0].queue
        if queue not in self._leases:
            self._leases[queue] = Leases(self._nodes, queue, LINGER_SECONDS * self._is_for_framework, self._on_report)
        self._leases[queue].hold(jobs, lease)
        with self._has_job:
            jobs = [job for job in jobs if not self._postpone_second_suspect(job)]
            self._unfinished += len(jobs)
            self._inbox.extend(jobs)
            if self._stopped.is_set():
                self.stop()
                return
            self._has_job.notify(len(jobs))
        self._on_ready(len(jobs))

    def _postpone_second_suspect(self, job: Job) -> bool:
        if not self._is_for_framework or job.deliveries < SUSPECT_DELIVERIES:
            return False
        if self._suspect:
            self._leases[job.queue].finish(job, {"outcome": "postpone", "delay": POLL_SECONDS})
            return True
        self._suspect = job
        return False


def _can_wait(error: Error) -> bool:
    if isinstance(error, BrokerError):
        return error.code == "unknown_queue" or is_temporary(error.status)
    return isinstance(error, UnavailableError)
