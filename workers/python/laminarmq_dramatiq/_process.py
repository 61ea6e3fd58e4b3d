"""Ends a process of the `dramatiq` command after an error that waiting cannot cure. Dramatiq would only log it."""

import signal
import threading
from collections.abc import Callable
from types import FrameType
from typing import override

from dramatiq import Broker, Middleware
from laminarmq_worker import Error


class ExitOnError(Middleware):
    def __init__(self) -> None:
        self.error: Error | None = None
        self._stop: Callable[[int, FrameType | None], object] | None = None
        # Dramatiq's handler kills the running messages at its second call.
        self._first_error = threading.Lock()

    @override
    def after_process_boot(self, broker: Broker) -> None:
        """Only the command calls this hook, so a program that embeds a worker is left alone."""
        if callable(stop := signal.getsignal(signal.SIGTERM)):
            self._stop = stop
            # The first process that exits makes the command send SIGTERM to the others, which may be stopping already.
            signal.signal(signal.SIGTERM, lambda number, frame: None if self.error else stop(number, frame))

    def on_error(self, error: Error) -> None:
        if self._stop and self._first_error.acquire(blocking=False):
            self.error = error
            self._stop(signal.SIGTERM, None)
