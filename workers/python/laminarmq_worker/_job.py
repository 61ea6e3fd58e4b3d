"""What a handler gets, and what it can raise."""

import base64
import json
import math
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Self

# A longer delay would make the broker reject all outcomes of the same request.
POSTPONE_SECONDS_MAX = 7 * 86_400


@dataclass(frozen=True, slots=True, eq=False)
class Job:
    queue: str
    partition: int
    offset: int
    deliveries: int
    """Including this one."""
    timestamp: int
    """Milliseconds since 1970."""
    key: bytes | None = field(repr=False)
    value: bytes = field(repr=False)
    headers: dict[str, bytes | None] = field(repr=False)
    """The last value of each name."""
    receipt: str = field(repr=False)

    def text(self) -> str:
        return self.value.decode()

    def json(self) -> Any:  # noqa: ANN401
        return json.loads(self.value)

    @classmethod
    def _parse(cls, job: dict[str, Any]) -> Self:
        return cls(
            queue=job["queue"],
            partition=job["partition"],
            offset=job["offset"],
            deliveries=job["deliveries"],
            timestamp=job["timestamp"],
            key=_bytes(job, "key"),
            value=_bytes(job, "value") or b"",
            headers={header["key"]: _bytes(header, "value") for header in job["headers"]},
            receipt=job["receipt"],
        )


class Reject(Exception):
    """A handler raises this to make its job a dead letter at once. The argument is the reason."""


class Postpone(Exception):
    """A handler raises this to get its job again after `delay` seconds, by default the backoff. The delivery does not count."""

    def __init__(self, delay: float | timedelta | None = None) -> None:
        super().__init__(delay)
        self.delay = None if delay is None else seconds(delay)
        if (self.delay or 0) > POSTPONE_SECONDS_MAX:
            raise ValueError(f"cannot postpone a job by {delay}; choose at most seven days")


def seconds(delay: float | timedelta) -> float:
    """A negative delay has passed already."""
    number = delay.total_seconds() if isinstance(delay, timedelta) else float(delay)
    if not math.isfinite(number):
        raise ValueError(f"the delay is {delay}; pass a finite number of seconds")
    return max(0.0, number)


def _bytes(record: dict[str, Any], name: str) -> bytes | None:
    if (text := record.get(name)) is not None:
        return str(text).encode()
    encoded = record.get(f"{name}_base64")
    return None if encoded is None else base64.b64decode(encoded)
