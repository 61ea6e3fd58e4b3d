"""Runs a handler for each job, in a fixed number of threads."""

import asyncio
import inspect
import signal
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from queue import SimpleQueue

from ._client import Client, default_client
from ._job import Job, Postpone, Reject
from ._leases import ACCEPT, RETURN, Outcome, failure_of, log
from ._receiver import Receiver


class Worker:
    """Calls `handler` with each job of `queues`, for up to `concurrency` jobs at a time.

    `queues` is a name, several names in the order of their priority, or a mapping of names to weights. A handler that returns
    accepts its job, and an exception other than `Reject` and `Postpone` releases it. Each thread has its own event loop for a
    handler that is `async`.
    """

    def __init__(
        self,
        queues: str | Sequence[str] | Mapping[str, int],
        handler: Callable[[Job], object],
        *,
        concurrency: int = 1,
        client: Client | None = None,
    ) -> None:
        if not queues or concurrency < 1:
            raise ValueError("a worker needs a queue, and a concurrency of at least 1")
        if isinstance(queues, Mapping):
            queues = [f"{name}:{weight}" for name, weight in queues.items()]
        self._queues = [queues] if isinstance(queues, str) else list(queues)
        self._handler, self._concurrency, self._client = handler, concurrency, client or default_client()
        self._is_stopping = False
        # Unlike an Event, a SimpleQueue is safe to use in a signal handler.
        self._endings = SimpleQueue[Exception | None]()

    def run(self) -> None:
        """Works until `stop`, or in the main thread until SIGINT or SIGTERM. Running jobs finish first.

        Raises an `Error` that waiting cannot cure, such as a wrong login. A worker that has stopped does not run again.
        """
        if self._is_stopping:
            return
        with self._stopping_at_signals(), closing(Receiver(self._client._nodes)) as receiver:
            threads = [threading.Thread(target=self._work, args=[receiver], daemon=True) for _ in range(self._concurrency)]
            for thread in threads:
                thread.start()
            receiver.listen(self._queues, self._concurrency)
            try:
                if error := self._endings.get():
                    raise error
            finally:
                receiver.stop()
                for thread in threads:
                    thread.join()

    def stop(self) -> None:
        """Returns at once. Any thread, handler or signal handler may call it."""
        self._is_stopping = True
        self._endings.put(None)

    @contextmanager
    def _stopping_at_signals(self) -> Iterator[None]:
        """A second signal has its usual effect, so that it can end a handler that hangs."""
        is_main = threading.current_thread() is threading.main_thread()
        previous = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM) if is_main}

        def restore() -> None:
            for number, handler in previous.items():
                signal.signal(number, signal.SIG_DFL if handler is None else handler)

        def on_signal(*_: object) -> None:
            self.stop()
            restore()

        for number in previous:
            signal.signal(number, on_signal)
        try:
            yield
        finally:
            restore()

    def _work(self, receiver: Receiver) -> None:
        try:
            with closing(asyncio.Runner()) as runner:
                while not self._is_stopping and (job := receiver.take()):
                    receiver.finish(job, RETURN if self._is_stopping else self._outcome(job, runner))
        except Exception as error:
            self._endings.put(error)

    def _outcome(self, job: Job, runner: asyncio.Runner) -> Outcome:
        try:
            result = self._handler(job)
            while inspect.isawaitable(result):
                result = runner.run(result)
            if inspect.isgenerator(result) or inspect.isasyncgen(result):
                raise TypeError("the handler is a generator, so its body has not run; remove its `yield`")
        except Postpone as postponement:
            return {"outcome": "postpone", "delay": postponement.delay}
        except Reject as rejection:
            log.warning("%r is rejected: %r", job, rejection)
            return failure_of("reject", rejection)
        except BaseException as error:
            log.exception("%r has failed", job)
            return failure_of("release", error)
        return ACCEPT
