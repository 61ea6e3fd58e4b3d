"""The pages of queues in Chromium."""

import re

import pytest
from playwright.sync_api import expect

from tests.harness.browser import MARKUP, console_of, log_in, press_in_row, row_with
from tests.harness.clusters import cluster
from tests.harness.queues import Queue
from tests.harness.waiting import eventually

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
        console.press("Redrive all")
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


def find(console, text):
    console.enter("Find a job", text)
    with console.page.expect_response("**/records?*"):
        console.press("Find")


def dead_letters(console, queue):
    for name in ["ada", "grace", "alan", "joan"]:
        queue.send(f'{{"to": "{name}@example.com", "template": "welcome"}}', key=f"user-{name}")
        for outcome in ["reject"] if name == "ada" else ["release"] * 2:
            queue.finish(queue.take(1)[0], outcome, reason=MARKUP if name == "joan" else f"550 no mailbox for {name}")
    queue.reaches(dead=4)
    console.go("queues")
    expect(row_with(console, "mails")).to_contain_text("Dead letters")
    console.press("mails", "link")
    for text in ["Rejected by its worker", "550 no mailbox for ada", "1 delivery", "of mails", "UTC+"]:
        expect(row_with(console, "ada@")).to_contain_text(text)
    for text in ["Reached the delivery limit", "2 deliveries"]:
        expect(row_with(console, "grace@")).to_contain_text(text)
    console.check("letters")
    press_in_row(console, "grace@", "Redrive")
    queue.reaches(dead=3, ready=1)
    assert [job["key"] for job in queue.peek()] == ["user-grace"]

    console.press("dlq.mails", "link")
    console.sees("These are dead letters")
    press_in_row(console, "ada@", "Discard")
    console.submit("Discard letter")
    queue.reaches(dead=2, ready=1)
    console.check("letter-queue")
    press_in_row(console, "alan@", "Redrive")
    queue.reaches(dead=1, ready=2)
    console.press("Redrive all")
    console.submit("Redrive")
    console.sees("There are no dead letters")
    queue.finish_all(queue.take(3), "accept")


def single_jobs(console, queue):
    queue.send(*[f"newsletter {number}" for number in range(12)], delay=3600)
    queue.send("reminder", id="order-12", key="user-7", delay=3600)
    place = queue.post("jobs", b"invoice", key="user-8", delay=3600)
    console.go("queues/mails")
    console.press("Show more")
    console.sees("invoice")
    find(console, "order-12")
    expect(row_with(console, "reminder")).to_contain_text("Due ")
    press_in_row(console, "reminder", "Run now")
    queue.finish(queue.take(1)[0], "release", reason="timeout of the mail server", delay=3600)
    find(console, "user-7")
    console.sees("Last error: timeout of the mail server")
    # A text that is no id gets the status 404.
    console.errors.clear()
    console.check("found")
    find(console, "{partition}-{offset}".format(**place))
    press_in_row(console, "invoice", "Cancel")
    console.submit("Cancel job")
    expect(row_with(console, "invoice")).to_contain_text("finished")
    queue.reaches(delayed=13)
    find(console, "nothing")
    console.sees("Nothing with this position, id or key")
    console.errors.clear()


def pause(console, queue):
    console.press("Pause")
    console.sees("Paused mails.")
    console.sees("The queue is paused")
    queue.send("after the pause")
    assert queue.receive() == []
    console.press("Queues", "link")
    expect(row_with(console, "mails")).to_contain_text("Paused")
    console.press("mails", "link")
    console.press("Resume")
    queue.finish_all(queue.take(1), "reject")
    expect(console.page.get_by_text("The queue is paused")).to_have_count(0)


def a_node_is_down(console, nodes):
    single = Queue.create(nodes, "thumbnails", partitions=3, replication_factor=1)
    single.leaders()
    nodes[2].kill()
    console.go("queues")
    expect(row_with(console, "thumbnails")).to_contain_text("No leader")
    console.check("trouble")
    console.press("thumbnails", "link")
    console.sees("These partitions have no leader")
    console.check("leaderless")
    find(console, "user-1")
    console.sees("Matches in thumbnails may be missing")


def a_reader_is_told_which_right_is_missing(console, queue):
    queue.node.call("PUT", "users/support", {"password": "secret"})
    for kind in ["topic", "group"]:
        for name in ["mails", "dlq.mails"]:
            queue.node.call(
                "POST", "acls", {"principal": "User:support", "operation": "read", "resource_type": kind, "name": name}
            )
    eventually("the rights", lambda: queue.dead_letters.peek(login=("support", "secret")))
    console.press("Log out")
    log_in(console, ("support", "secret"))
    console.sees("User:support")
    console.go("queues/mails")
    for name, right in [("Pause", "AlterConfigs"), ("Redrive", "Write")]:
        control = console.page.get_by_role("button", name=name, exact=True)
        expect(control).to_have_attribute("title", re.compile(f"{right} on the topic mails"))


@pytest.mark.parametrize("size", [1, 3])
def test_dead_letters_single_jobs_and_a_pause(tmp_path, size):
    with cluster(tmp_path, size, logins=size > 1) as nodes, console_of(nodes[0].url, f"jobs{size}") as console:
        queue = Queue.create(nodes, "mails", max_deliveries=2, partitions=2)
        console.go("queues")
        if size > 1:
            log_in(console)
        console.sees("Search queues")
        for task in [dead_letters, single_jobs, pause]:
            task(console, queue)
        if size > 1:
            a_node_is_down(console, nodes)
            console.go("queues")
            console.errors.clear()
            a_reader_is_told_which_right_is_missing(console, queue)


def test_a_position_finds_the_letter_of_its_job(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "positions") as console:
        queue = Queue.create([node], "mails", partitions=1)
        for value, outcome in [("to ada", "accept"), ("to grace", "reject"), ("to alan", "reject")]:
            queue.send(value)
            queue.finish_all(queue.take(1), outcome)
        queue.reaches(dead=2)
        letters = console.page.get_by_role("row").filter(has=console.page.get_by_role("button", name="Redrive"))
        console.go("queues/mails?job=0-1")
        expect(letters).to_contain_text(["to grace"])
        expect(letters).to_have_count(1)
        console.go("queues/mails?job=0-0")
        console.sees("Nothing with this position, id or key was found in dlq.mails")
        console.go("queues/dlq.mails?job=0-1")
        expect(letters).to_contain_text(["to alan"])


def test_a_job_is_replaced_and_a_duplicate_is_reported(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "ids") as console:
        queue = Queue.create([node], "mails")
        queue.send("at ten", id="visit/4", delay=3600)
        console.go("topics/mails/records/0/0")
        console.open_dialog("Edit and send")
        console.enter("Value", "at eleven")
        console.check("replace")
        console.submit("Replace")
        console.sees("Replaced the job 0-0")
        queue.reaches(delayed=1)
        assert node.get(f"{queue.path}/jobs/id:visit%2F4")["record"]["value"] == "at eleven"

        console.go("queues/mails")
        console.press("Purge")
        console.submit("Purge queue")
        console.sees("The queue keeps 1 id")
        console.press("Send job")
        console.enter("Value", "at noon")
        console.page.get_by_role("textbox", name="Id", exact=True).fill("visit/4")
        console.press("Send")
        console.sees("Nothing was stored, because the purged job 0-1 has this id")
        console.check("duplicate")
        console.page.get_by_label("Free the id").check()
        console.submit("Send")
        queue.reaches(ready=1)


def test_a_replacement_cannot_take_the_id_of_another_job(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "replacements") as console:
        queue = Queue.create([node], "mails")
        for id in "first", "second":
            queue.send("job", id=id, delay=3600)
        before = queue.peek()
        console.go("topics/mails/records/0/0")
        console.open_dialog("Edit and send")
        console.enter("Headers", "laminarmq-id=second")
        console.press("Replace")
        expect(console.failure()).to_contain_text("id")
        console.press("Write a copy instead")
        console.enter("Headers", "laminarmq-id=second")
        console.press("Write")
        console.sees("Nothing was stored, because the job 0-1 has this id")
        assert queue.peek() == before


def test_settings_are_shown_and_changed(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "settings") as console:
        queue = Queue.create([node], "mails", max_bytes=1 << 30)
        console.go("queues/mails")
        console.sees("Id window")
        console.press("Change settings")
        console.enter("Deliveries", "9")
        console.enter("Id window", "7200")
        console.enter("Size of a partition", "")
        console.check("change")
        console.submit("Save")
        console.sees("If delivery 9 fails")
        assert {"max_deliveries": 9, "id_window": 7200, "lease": 600, "max_held": None}.items() <= queue.describe().items()
        assert queue.describe()["max_bytes"] is None
