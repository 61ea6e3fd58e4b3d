"""The metrics of waits, pauses, ids and schedules."""

import re

from tests.harness.queues import YEARLY, Queue, due_of, set_schedule
from tests.harness.waiting import eventually


def sample(queue, name):
    """The value of the only sample of the queue, or None."""
    page = queue.node.send("GET", "/metrics").body.decode()
    found = re.search(rf'^laminarmq_queue_{name}{{[^}}]*"{queue.name}"[^}}]*}} (\S+)$', page, re.MULTILINE)
    return found and float(found[1])


def reaches(queue, **samples):
    eventually(f"the metrics {samples}", lambda: all(sample(queue, name) == value for name, value in samples.items()))


def test_metrics_have_waits_the_pause_the_ids_and_the_last_run(node):
    queue = Queue.create([node], "measured")
    queue.send("job", id="one")
    set_schedule(queue, "report", YEARLY)
    queue.post("schedules/report/run")
    _, scheduled = queue.take(2)
    queue.post("pause")
    queue.post("schedules/report/pause")
    reaches(queue, wait_seconds_count=2, paused=1, ids=1, schedule_paused=1, schedule_skipped_total=0)
    assert sample(queue, "ids_max") > 1
    assert abs(sample(queue, "schedule_last_run_timestamp_seconds") - due_of(scheduled) / 1000) < 1
