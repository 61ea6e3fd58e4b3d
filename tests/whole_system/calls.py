"""A queue with a rate, and a worker that would take its jobs faster. The check uses the clock of the test."""

import collections
import time

from tests.whole_system.application import Application
from tests.whole_system.ledger import require
from tests.whole_system.system import persistently
from tests.whole_system.ticks import accept

QUEUE = "calls"
# Deliveries in a second, and the number that the queue saves up.
RATE, BURST = 3, 1
# Shorter windows count as this many seconds.
WINDOW_MIN = 10
BACKLOG = 20


class Calls(Application):
    pause = 0.05

    def __init__(self, system, ledger):
        super().__init__(system, ledger)
        # The time of the request and the number of jobs of the last responses, the latest first.
        self.responses = collections.deque(maxlen=1000)

    def step(self):
        if (self.cluster.call("GET", f"queues/{QUEUE}")["ready"] or 0) < BACKLOG:
            self.cluster.call("POST", f"queues/{QUEUE}/jobs", b"call\n" * BACKLOG, format="lines")
        requested_at = time.monotonic()
        jobs = self.cluster.call("POST", f"queues/{QUEUE}/receive", limit=BACKLOG, wait=1)["jobs"]
        if jobs:
            self.responses.appendleft((requested_at, len(jobs)))
            check_rate(self.responses, time.monotonic())
        accept(self.cluster, QUEUE, jobs)
        return bool(jobs)


def check_rate(responses, now):
    """A job is delivered after its request, so no window is longer than it is measured."""
    deliveries = 0
    for requested_at, count in responses:
        deliveries += count
        seconds = now - requested_at
        allowed = RATE * max(seconds, WINDOW_MIN) + BURST + 1
        require(deliveries <= allowed, f"a queue with the rate {RATE}/s has made {deliveries} deliveries in {seconds:.1f} s")


def set_up(cluster):
    words = ["queue", "create", QUEUE, "--if-not-exists", "-p", 1, "--rate", f"{RATE}/s"]
    persistently("the queue with a rate", lambda: cluster.run(*words, "--lease", "10s", "--max-deliveries", "50"))
