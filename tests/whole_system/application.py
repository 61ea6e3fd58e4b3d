"""What all applications share. Each has a thread, repeats what fails, and notes each response in the ledger."""

import json
import threading
import time

from confluent_kafka import KafkaException

from tests.whole_system.ledger import Finding
from tests.whole_system.system import Refused

QUEUE = "jobs"


class Application:
    """`step` returns whether it has made progress."""

    pause = 0.1
    # It has stalled after this many seconds without progress.
    patience = 50
    # Whether a round waits for its progress.
    is_awaited = True
    # The errors after which it tries again.
    failures = (Refused, KafkaException)

    def __init__(self, system, ledger):
        self.system, self.cluster, self.ledger = system, system.main, ledger
        self.name = type(self).__name__
        self.progressed_at, self.last_failure, self.finding = time.monotonic(), None, None
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def run(self):
        try:
            while not self.stopping.wait(self.pause) or self.is_busy():
                self.try_step()
                if self.stopping.is_set():
                    time.sleep(0.1)
            self.close()
        except Finding as finding:
            self.finding = finding
        except Exception as defect:
            self.finding = RuntimeError(f"a defect of the test in {self.name}: {defect!r}")

    def try_step(self):
        try:
            if self.step():
                self.progressed_at = time.monotonic()
        except self.failures as failure:
            self.last_failure = str(failure)

    def is_busy(self):
        """Whether a request still lacks its outcome."""
        return False

    def close(self):
        pass


class Growth(Application):
    """Watches numbers that the work of the cluster must raise. Its progress is that each has changed."""

    pause = 2
    patience = 90

    def __init__(self, system, ledger, name, measure, cluster=None):
        super().__init__(system, ledger)
        self.name, self.measure, self.cluster, self.last = name, measure, cluster or system.main, []

    def step(self):
        numbers = self.measure(self.cluster)
        if None in numbers or any(new == old for new, old in zip(numbers, self.last, strict=False)):
            self.last_failure = f"it is at {numbers}, after {self.last}"
            return False
        self.last = numbers
        return True


def last_point(cluster):
    return [json.dumps((cluster.call("GET", "backup")["backup"] or {}).get("last_point"))]
