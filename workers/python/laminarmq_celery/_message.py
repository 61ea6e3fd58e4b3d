"""A job as a message of kombu. The value of the job is kombu's usual envelope, in JSON."""

import threading
import traceback
from datetime import UTC, datetime
from typing import Any, override

from kombu.transport import virtual
from kombu.utils import json
from laminarmq_worker import Job
from laminarmq_worker._leases import Outcome, failure


class Message(virtual.Message):
    has_started = False
    claim: threading.Lock | None = None
    """Never released. Only a message whose task takes it before the start has one."""
    outcome: str | None = None
    """`release` or `reject`, in place of the acknowledgement that Celery also gives to a task that has not succeeded."""
    failure: tuple[str, str] | None = None
    """The reason and the trace."""

    def __init__(self, job: Job, channel: virtual.Channel) -> None:
        envelope = json.loads(job.value)
        # A retry follows this route. Only the process that has declared an exchange knows its bindings, so it names the queue.
        route = {"exchange": "", "routing_key": job.queue, "redelivered": job.deliveries > 1}
        envelope["properties"].update(delivery_tag=job.receipt, delivery_info=route)
        super().__init__(envelope, channel=channel)
        self.job = job
        if self.errors:
            self.fail("the message cannot be decompressed")

    @override
    def decode(self) -> Any:
        try:
            return super().decode()
        except Exception as error:
            self.fail(repr(error), traceback.format_exc())
            raise

    def take_claim(self) -> bool:
        return self.claim is not None and self.claim.acquire(blocking=False)

    def fail(self, reason: str, trace: str = "", outcome: str | None = "reject") -> None:
        """The first outcome counts, because a task that Celery cancels also fails."""
        if not self.outcome:
            self.failure, self.outcome = (reason, trace), outcome

    def failed(self, outcome: str) -> Outcome:
        unexplained = f"Celery has rejected the task {(self.headers or {}).get('task')!r}; see the log of the worker"
        return failure(outcome, *(self.failure or (unexplained, "")))


def due_time(envelope: dict[str, Any]) -> datetime | None:
    """Celery turns a countdown into an `eta`, and reads one without a time zone as UTC."""
    if not (eta := envelope["headers"].get("eta")):
        return None
    time = datetime.fromisoformat(eta)
    return time if time.tzinfo else time.replace(tzinfo=UTC)
