"""In Chromium: a change removes no more than its dialog has shown, and a write that is repeated is stored once."""

import json
import re
import time

import pytest
from playwright.sync_api import expect

from tests.harness.browser import console_of, lose_next_response
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.registry import Registry, record
from tests.harness.waiting import eventually

MAIL = record(("to", "string"))


@pytest.fixture(scope="module")
def browser(node):
    with console_of(node.url, "changes") as console:
        yield console


@pytest.fixture
def console(browser):
    yield browser
    browser.page.unroute_all()


def records_of(node, topic):
    return node.read(f"topics/{topic}/records", decode="true")


def test_a_rejected_replacement_leaves_the_job(node, console):
    queue = Queue.create([node], "console-due", max_delay=86_400)
    queue.send("at ten", id="visit", delay=3600)
    before = queue.peek()
    console.open("topics/console-due/records/0/0")
    console.open_dialog("Edit and send")
    now = int(time.time())
    for due in ["2027-12-24", now + 60, (now + 10 * 86_400) * 1000]:
        console.enter("Headers", f"laminarmq-id=visit\nlaminarmq-due={due}")
        with console.page.expect_response("**/replace*"):
            console.press("Replace")
        expect(console.failure()).not_to_be_empty()
        assert queue.peek() == before
    console.enter("Headers", "laminarmq-id=visit")
    console.enter("Value", "at eleven")
    console.submit("Replace")
    assert [(job["value"], job["due"]) for job in queue.peek()] == [("at eleven", before[0]["due"])]


def test_a_corrected_letter_returns_to_its_queue_and_spares_its_namesake(node, console):
    queue = Queue.create([node], "console-letters", id_window=1)
    Registry(node).register("console-letters-value", MAIL)
    queue.post("jobs", {"to": "ada"}, id="mail", encode="value")
    queue.finish(queue.take(1)[0], "reject", reason="no mailbox")
    eventually("the end of the id window", lambda: not queue.post("jobs", {"to": "alan"}, id="mail", encode="value")["duplicate"])
    queue.finish(queue.take(1)[0], "reject", reason="no mailbox")
    queue.reaches(dead=2)
    console.open("queues/console-letters")
    letter = console.row('{"to":"ada"}')
    expect(letter.get_by_role("link", name="Job 0-0")).to_have_attribute("href", "#/topics/console-letters/records/0/0")
    letter.get_by_role("button", name="Edit").click()
    console.sees("of console-letters-value")
    console.enter("Value", '{"to": "grace"}')
    console.submit("Replace")
    queue.reaches(ready=1, dead=1)
    [job], [left] = queue.peek(decode="true"), queue.dead_letters.peek(decode="true")
    assert [found["value_decoded"]["json"] for found in (job, left)] == ['{"to":"grace"}', '{"to":"alan"}']
    assert not [header for header in job["headers"] if header["key"].startswith("__dlq")]


def test_a_job_is_rescheduled_with_its_content_and_the_search_follows_it(node, console):
    queue = Queue.create([node], "console-moved")
    queue.post(
        "jobs",
        {"key": "ada", "value": "remind", "headers": [{"key": "from", "value": "web"}]},
        format="records",
        id="r",
        delay=60,
    )
    [before] = queue.peek()
    console.open("queues/console-moved?job=r")
    console.open_dialog("Reschedule")
    console.enter("Delay", "7200")
    console.submit("Reschedule")
    [after] = queue.peek()
    assert (after["key"], after["value"]) == ("ada", "remind") and {"key": "from", "value": "web"} in after["headers"]
    assert after["due"] > before["due"] + 7_000_000
    expect(console.row("remind")).to_have_text([re.compile(f"^0-{after['offset']}delayed")])


def test_a_value_typed_over_a_tombstone_is_written(node, console):
    path = node.create("console-tombstone", configs={"cleanup.policy": "compact"})
    node.append(path, [{"key": "k", "value": None}, {"key": "k", "value": "present"}])
    console.open("topics/console-tombstone/records/0/0")
    console.open_dialog("Edit and send")
    console.enter("Value", "typed")
    console.submit("Write")
    assert values(node.read(path)) == [None, "present", "typed"]


def test_a_queue_loses_no_more_jobs_than_were_shown(node, console):
    queue = Queue.create([node], "console-purged")
    console.open("queues/console-purged")
    console.page.get_by_role("heading", level=1).select_text()
    queue.send(*["early"] * 3)
    console.open_dialog("Purge")
    console.sees("This removes 3 unfinished jobs")
    queue.send(*["late"] * 2)
    console.submit("Purge queue")
    assert values(queue.peek()) == ["late"] * 2

    console.open_dialog("Delete")
    console.sees("with 2 unfinished jobs and 0 dead letters")
    queue.send("later")
    console.enter("Type the name", "console-purged")
    console.press("Delete queue")
    console.sees("Check the new numbers")
    console.sees("with 3 unfinished jobs")
    queue.reaches(ready=3)
    console.submit("Delete queue")
    assert node.failure("GET", queue.path)[0] == 404


def test_a_trim_waits_for_its_plan_and_keeps_to_it(node, console):
    path = node.create("console-trimmed")
    node.append(path, [{"value": "early"}] * 5)
    console.open("topics/console-trimmed")
    console.open_dialog("Trim")
    console.enter("Position", "end")
    console.sees("This deletes up to 5 records")
    held = []
    console.page.route("**/trim", lambda route: held.append(route.request.post_data_json))
    console.enter("Position", "offset")
    with console.page.expect_request("**/trim"):
        console.enter("Offset", "3")
        console.page.keyboard.press("Enter")
    expect(console.scope().get_by_role("button", name="Delete records")).to_be_disabled()
    assert held == [{"before": "3", "partition": None, "dry_run": True}]
    console.page.unroute_all()
    console.enter("Position", "end")
    console.sees("This deletes up to 5 records")
    node.append(path, [{"value": "late"}])
    console.submit("Delete records")
    assert values(node.read(path)) == ["late"]


def test_a_write_whose_response_is_lost_is_stored_once(node, console):
    node.create("console-lost", 3, configs={"cleanup.policy": "compact"})
    Queue.create([node], "console-lost-jobs")
    Registry(node).register("console-lost-jobs-value", MAIL)
    for page, opener, action, pattern in [
        ("topics/console-lost", "Write record", "Write", "**/records?format=*"),
        ("queues/console-lost-jobs", "Send job", "Send", "**/jobs?*producer=*"),
    ]:
        console.open(page)
        console.open_dialog(opener)
        console.enter("Key", "k")
        console.enter("Value", '{"to": "ada"}')
        lose_next_response(console.page, pattern)
        console.press(action)
        console.sees("it is stored only once")
        console.submit(action)
    assert values(records_of(node, "console-lost")) == ['{"to": "ada"}']
    assert [job["value_decoded"]["json"] for job in records_of(node, "console-lost-jobs")] == ['{"to":"ada"}']


def test_a_double_click_is_one_action(node, console):
    def click_twice(name, is_done):
        """The second click arrives after the page has changed."""
        control = console.page.get_by_role("button", name=name, exact=True).first
        control.hover()
        for count in 1, 2:
            console.page.mouse.down(click_count=count)
            console.page.mouse.up(click_count=count)
            is_done()

    queue = Queue.create([node], "console-clicks")
    queue.send("letter a", "letter b", "letter c")
    queue.finish_all(queue.take(3), "reject")
    queue.reaches(dead=3)
    console.open("queues/dlq.console-clicks")
    posts = []
    console.page.route(re.compile("/(redrive|pause|resume)"), lambda route: (posts.append(route.request.url), route.fallback()))
    click_twice("Redrive", lambda: expect(console.page.get_by_role("button", name="Discard")).to_have_count(2))
    console.open("queues/console-clicks")
    click_twice("Pause", lambda: console.sees("The queue is paused"))
    console.open("queues")
    assert len(posts) == 2
    queue.reaches(ready=1, dead=2, paused=True)


def test_a_write_checks_its_headers_and_creates_no_topic(node, console):
    path = node.create("console-headers")
    console.open("topics/console-headers")
    console.open_dialog("Write record")
    console.enter("Headers", "source: web\ntrace = 7")
    console.press("Write")
    console.sees("Write the header “source: web” as name=value")
    console.enter("Headers", "trace = 7")
    console.submit("Write")
    assert node.read(path)[0]["headers"] == [{"key": "trace", "value": "7"}]
    console.sees("1 record; there are no more")
    console.open_dialog("Write record")
    node.call("DELETE", "topics/console-headers")
    console.press("Write")
    expect(console.failure()).to_contain_text("no such topic")
    assert node.failure("GET", "topics/console-headers")[0] == 404


@pytest.mark.slow
def test_the_deletion_of_dead_letters_names_their_queue(node, console):
    Queue.create([node], "console-needed")
    for page in "queues", "topics":
        console.open(f"{page}/dlq.console-needed")
        console.open_dialog("Delete")
        console.sees("The queue console-needed needs it for its dead letters")


@pytest.mark.slow
def test_an_import_checks_the_schema_before_it_stores_anything(node, console):
    def choose(text):
        console.page.get_by_label("File", exact=True).set_input_files(
            {"name": "a.csv", "mimeType": "text/csv", "buffer": text.encode()}
        )

    node.create("console-prices")
    schema = record(("name", "string"), ("price", "double"), ("day", {"type": "int", "logicalType": "date"}))
    Registry(node).register("console-prices-value", schema)
    console.open("topics/console-prices")
    console.open_dialog("Import")
    choose("name;price;day\ntea;19,90;2026-12-24\noven;2.500;2026-12-24\n")
    console.sees(re.compile("^Line 3 of the file.*“comma” in “Decimal mark”"))
    expect(console.scope().get_by_role("button", name="Import")).to_be_disabled()
    console.enter("Decimal mark", "comma")
    console.submit("Import")
    assert [json.loads(stored["value_decoded"]["json"])["price"] for stored in records_of(node, "console-prices")] == [19.9, 2500]
