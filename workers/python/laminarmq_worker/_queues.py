"""Manages the queues of a job framework, which exist from their first use."""

import json
import time
from typing import Any, Unpack

from ._client import Client, SendOptions
from ._errors import BrokerError
from ._nodes import pauses, queue_path
from ._pool import Request

# The most that a broker allows. Frameworks have no limit of their own for a delay.
MAX_DELAY_SECONDS = 366 * 86_400


def create(client: Client, queue: str) -> None:
    body = json.dumps({"name": queue, "max_delay": MAX_DELAY_SECONDS}).encode()
    try:
        client._nodes.call(Request(f"create the missing queue {queue!r}", "queues", body))
    except BrokerError as error:
        if error.code != "queue_exists":
            raise


def create_missing(client: Client, queues: list[str]) -> bool:
    """Returns whether all exist now. A worker without the right to create them waits for an operator."""
    try:
        for queue in queues:
            if describe(client, queue) is None:
                create(client, queue)
    except BrokerError as error:
        if error.status != 403:
            raise
        return False
    return True


def send(client: Client, queue: str, value: object, **options: Unpack[SendOptions]) -> None:
    """Sends first, so that an existing queue needs no right but Write."""
    deadline = time.monotonic() + client._nodes.timeout
    for attempt, pause in enumerate(pauses()):
        try:
            client.send(queue, value, **options)
            return
        except BrokerError as error:
            if error.code != "unknown_queue" or time.monotonic() > deadline:
                raise
        create(client, queue)
        if attempt:
            # This node has not yet learned of a queue that was created through another one.
            time.sleep(pause)


def describe(client: Client, queue: str) -> dict[str, Any] | None:
    return _unless_missing(client, Request(f"describe the queue {queue!r}", queue_path(queue), method="GET"))


def purge(client: Client, queue: str) -> int:
    """Returns the number of removed jobs."""
    purged = _unless_missing(client, Request(f"purge the queue {queue!r}", f"{queue_path(queue)}/purge", b"{}"))
    return int(purged["removed"]) if purged else 0


def _unless_missing(client: Client, request: Request) -> dict[str, Any] | None:
    try:
        return client._nodes.call(request)
    except BrokerError as error:
        if error.code != "unknown_queue":
            raise
        return None
