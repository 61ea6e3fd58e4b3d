"""The pages of queues in Chromium."""

import pytest
from brokers import cluster
from browser import console_of
from queues import Queue
from test_console import MARKUP

pytestmark = pytest.mark.long


def test_a_queue_from_its_creation_to_its_deletion(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "queues") as console:
        queue = Queue(node, "mails")
        console.go("queues")
        console.sees("There are no queues yet")
        console.press("Create queue")
        for label, value in {"Name": "mails", "Deliveries": "3", "Backoff": "0", "Partitions": "2"}.items():
            console.enter(label, value)
        console.check("create")
        console.submit("Create")
        console.sees("the first retry waits 0 s. If delivery 3 fails")
        for value, delay in [(MARKUP, ""), ("in an hour", "3600")]:
            console.press("Send job")
            console.enter("Value", value)
            console.enter("Delay", delay)
            console.submit("Send")
            console.sees(value)
        queue.reaches(ready=1, delayed=1)
        console.check("queue")

        queue.finish_all(queue.take(1), "reject")
        queue.reaches(dead=1, delayed=1)
        console.press("dlq.mails", "link")
        console.sees("These are dead letters")
        console.sees(MARKUP)
        console.press("Queues", "link")
        console.sees("Search queues")
        console.check("list")
        console.press("mails", "link")
        console.press("Redrive")
        console.submit("Redrive")
        console.sees("Moved 1 job.")

        console.press("Purge")
        console.sees("This removes 2 unfinished jobs")
        console.submit("Purge queue")
        console.sees("There are no jobs to show")
        console.press("Delete")
        console.enter("Type the name", "mails")
        console.check("delete")
        console.submit("Delete queue")
        console.sees("There are no queues yet")
