"""Schedules, rates and the explanations of jobs in Chromium."""

import re

import pytest
from playwright.sync_api import expect

from tests.harness.browser import MARKUP, console_of, press_in_row
from tests.harness.clusters import cluster
from tests.harness.queues import YEARLY, Queue, set_schedule, show
from tests.harness.waiting import eventually


def add_schedule(console, **fields):
    console.open_dialog("Add schedule")
    for label, value in fields.items():
        console.enter(label, value)


def test_a_schedule_is_added_and_its_job_explains_itself(node):
    queue = Queue.create([node], "console-schedule")
    with console_of(node.url, "schedule") as console:
        console.open(f"queues/{queue.name}")
        add_schedule(console, Name="report", Minute=YEARLY["cron"], Value=MARKUP)
        expect(console.scope().get_by_role("listitem")).to_have_text([re.compile("-07-01 02:30:00")] * 3)
        console.submit("Save")
        assert (YEARLY | {"value": MARKUP}).items() <= show(queue, "report").items()
        press_in_row(console, YEARLY["cron"], "Run now")
        console.press("Why does it wait?", "link")
        console.sees("no worker has asked for it yet")
        console.sees("From the schedule report")
        assert console.page.evaluate("[window.ran, document.querySelectorAll('main img').length]") == [None, 0]


@pytest.mark.long
def test_schedules_are_edited_paused_paged_and_deleted(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "schedules") as console:
        queue = Queue.create([node], "reports")
        job = {"value": f"{MARKUP}\r\nsecond line", "headers": {"team": " sales "}}
        set_schedule(queue, "annual", YEARLY | job)
        console.open("queues/reports")
        add_schedule(console, Name="annual", Minute="30 2 *")
        console.sees("The cron expression is invalid")
        console.enter("Send a job", "every")
        console.enter("Every", "1")
        console.enter("Unit", "s")
        console.sees("The schedule annual exists already")
        console.enter("Name", "cleanup")
        console.enter("Value", "sweep")
        console.sees("Its next times")
        console.errors.clear()
        console.check("add")
        console.submit("Save")
        for text in ["Every 1 s", "Job 0-0 is unfinished", "skipped"]:
            expect(console.row("cleanup")).to_contain_text(text)
        press_in_row(console, "annual", "Pause")
        expect(console.row("annual")).to_contain_text("Paused")
        console.check("list")
        press_in_row(console, "cleanup", "Delete")
        console.submit("Delete schedule")
        expect(console.row("cleanup")).to_have_count(0)

        press_in_row(console, "annual", "Edit")
        console.enter("While the last job", "allow")
        console.sees("It stays paused")
        console.check("edit")
        console.submit("Save")
        assert (YEARLY | job | {"overlap": "allow"}).items() <= show(queue, "annual").items()
        press_in_row(console, "annual", "Resume")
        expect(console.row("annual")).to_contain_text("-07-01 02:30")

        for number in range(20):
            set_schedule(queue, f"customer-{number:02}", YEARLY)
        console.press("Next")
        expect(console.row("customer-")).to_have_text([re.compile("^customer-19")])
        console.press("Previous")
        console.sees("annual")
        console.press("Delete")
        console.sees("21 schedules")


@pytest.mark.long
def test_a_rate_a_short_pause_and_the_story_of_a_job(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "explanations") as console:
        queue = Queue.create([node], "mails")
        queue.send("bounces", "is held", "waits")
        failed, _ = queue.take(2)
        queue.post(f"leases/{failed['receipt']}/reject", f"Traceback\n  {MARKUP}\nKeyError: 'to'".encode(), reason="exit 1")
        queue.reaches(ready=1, held=1, dead=1)
        console.open("queues/mails")
        console.open_dialog("Change settings")
        console.enter("Rate", "1/h")
        console.enter("Burst", "2")
        console.check("settings")
        console.submit("Save")
        assert {"rate": "1/h", "burst": 2}.items() <= queue.describe().items()
        console.open_dialog("Pause for…")
        console.enter("Seconds", "3600")
        console.submit("Pause")
        console.sees(re.compile(r"delivers none until \d{4}-"))
        console.check("queue")
        console.press("Until when?", "link")
        console.sees("Held until")
        console.go("queues/mails?job=0-2")
        console.sees(re.compile(r"Waits because the queue is paused until \d{4}-"))
        # A text that is no id gets the status 404.
        console.errors.clear()
        console.check("waits")
        console.open_dialog("Reschedule")
        console.enter("Delay", "60")
        console.submit("Reschedule")
        queue.reaches(delayed=1, held=1)

        console.go("queues/mails?job=0-0")
        console.press("Letter 0-0", "link")
        console.sees("These are dead letters")
        console.page.get_by_text("Detail", exact=True).click()
        console.sees("KeyError: 'to'")
        console.errors.clear()
        console.check("detail")

        console.go("queues/mails")
        console.open_dialog("Change settings")
        console.enter("Rate", "")
        console.submit("Save")
        eventually("no rate", lambda: queue.describe()["rate"] is None)
