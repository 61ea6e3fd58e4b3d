"""In Chromium: a page says what is true, in its own words."""

import csv
import re
import signal

import pytest
from playwright.sync_api import expect

from tests.harness.browser import console_of
from tests.harness.clusters import cluster
from tests.harness.credentials import Provider, key_set, oauth_flags
from tests.harness.queues import Queue
from tests.harness.registry import Registry, record
from tests.harness.waiting import eventually

HEALTHY = re.compile("^Healthy$")


@pytest.fixture(scope="module")
def console(node):
    with console_of(node.url, "states") as console:
        yield console


def test_no_page_is_green_while_its_node_is_frozen(console, tmp_path):
    with cluster(tmp_path, 3) as nodes:
        frozen, other = (console.window(node.url) for node in nodes[:2])
        frozen.page.clock.install()
        for window in frozen, other:
            window.go("overview")
            window.sees(HEALTHY)
        nodes[0].process.send_signal(signal.SIGSTOP)

        def shows(text):
            frozen.page.clock.run_for(3000)
            return frozen.page.get_by_text(text).first.is_visible()

        eventually("the warning", lambda: shows("this page may be out of date"))
        expect(frozen.page.get_by_text(HEALTHY)).to_be_hidden()
        eventually("the timeout", lambda: shows("The broker has not responded within"))
        other.sees("Node 1 does not respond")
        nodes[0].process.send_signal(signal.SIGCONT)
        frozen.sees(HEALTHY)
        for window in frozen, other:
            window.page.close()


def test_a_token_logs_in_and_a_star_makes_a_prefix(console, tmp_path):
    provider = Provider()
    (tmp_path / "keys").write_text(key_set(provider))
    with cluster(tmp_path, flags=oauth_flags(tmp_path / "keys"), logins=True) as [node]:
        for operation in "alter", "describe":
            node.call("POST", "acls", {"principal": "User:ops", "operation": operation, "resource_type": "cluster"})
        window = console.window(node.url)
        window.go("access/acls")
        window.enter("Or a token", provider.token("ops"))
        window.press("Log in")
        window.open_dialog("Create ACL")
        window.enter("User", "shop")
        window.enter("Name", "pub*")
        window.submit("Create")
        [rule] = [acl for acl in node.get("acls")["acls"] if acl["principal"] == "User:shop"]
        assert (rule["name"], rule["pattern"]) == ("pub", "prefixed")
        window.row("User:shop").get_by_role("button", name="Delete").click()
        window.submit("Delete ACL")
        assert rule not in node.get("acls")["acls"]
        window.page.close()


@pytest.mark.slow
def test_a_full_queue_is_a_problem_with_a_button(console, tmp_path):
    with cluster(tmp_path) as [node]:
        queue = Queue.create([node], "small", max_bytes=10_000)
        eventually("a full queue", lambda: node.send("POST", f"/v1/{queue.path}/jobs", b"x" * 4000).status != 200)
        window = console.window(node.url)
        window.go("overview")
        window.sees("Not healthy")
        window.sees("“Change settings” on the page of the queue")
        window.page.close()


@pytest.mark.slow
def test_a_group_shows_all_of_its_lag(node, console):
    path = node.create("console-lag", 2)
    node.append(path, [{"value": "v", "partition": 0}] * 50 + [{"value": "v", "partition": 1}] * 700)
    node.call("POST", "groups/console-lag/offsets", {"offsets": [{"topic": "console-lag", "partition": 0, "offset": 10}]})
    node.call("POST", "topics/console-lag/trim", {"before": "30", "partition": 0})
    window = console.window(node.url)
    window.page.set_viewport_size({"width": 390, "height": 800})
    window.open("groups/console-lag")
    lag = window.row("none").get_by_role("cell", name="700").first
    box = lag.bounding_box()
    assert box["x"] + box["width"] <= 390
    window.open_dialog("Skip")
    expect(window.scope().get_by_role("cell").first).to_have_text("30")
    window.submit("Cancel")
    window.open_dialog("Set offset")
    window.enter("Position", "end")
    window.sees("The group skips 20 records.")
    window.page.close()


@pytest.mark.slow
def test_a_preview_counts_only_what_would_go(node, console):
    node.append(node.create("console-sized"), [{"value": "v" * 1000}] * 100)
    console.open("topics/console-sized/configs")
    console.page.get_by_role("row").filter(has=console.page.get_by_text("retention.bytes", exact=True)).get_by_text(
        "Edit"
    ).click()
    console.enter("Value", "1 KiB")
    expect(console.scope().get_by_role("button", name="Save")).to_be_enabled()
    expect(console.scope()).not_to_contain_text("this deletes")

    node.append(node.create("console-compacted", configs={"cleanup.policy": "compact"}), [{"key": "k", "value": "v"}])
    console.open("topics/console-compacted")
    console.open_dialog("Trim")
    console.enter("Position", "end")
    expect(console.scope().get_by_role("alert").first).to_contain_text("compact")
    expect(console.scope().get_by_role("button", name="Delete records")).to_be_disabled()


@pytest.mark.slow
def test_dialogs_know_the_partitions_and_errors_have_plain_words(node, console):
    node.append(node.create("console-grown", 2), [{"value": "v", "partition": 0}])
    console.open("topics/console-grown/partitions")
    console.open_dialog("Add partitions")
    console.sees("The topic has 2 partitions")
    console.enter("Partitions in total", "99999")
    console.press("Change")
    expect(console.failure()).to_contain_text("65535")
    expect(console.failure()).not_to_contain_text(re.compile("u16|column|body"))
    console.enter("Partitions in total", "3")
    console.submit("Change")
    console.sees(re.compile("^3$"))
    console.open_dialog("Trim")
    console.enter("Partition", "2")
    console.enter("Partition", "0")
    console.enter("Time", "2040-01-01T00:00")
    console.sees(re.compile("^[^@`]* in the future[^@`]*$"))
    console.go("topics/console-grown?field=customer.id:%2077")
    console.sees("customer.id=77")


@pytest.mark.slow
def test_an_export_has_a_column_for_each_field(node, console):
    orders = ['{"id": 12345678901234567890, "customer": {"name": "=Ada"}}', '{"total": 19.9}', "text"]
    node.append(node.create("console-export"), [{"value": order} for order in orders])
    console.open("topics/console-export?kind=start")
    console.open_dialog("Export")
    console.enter("Format", "csv")
    with console.page.expect_download() as saved:
        console.submit("Export")
    rows = csv.DictReader(saved.value.path().read_text("utf-8-sig").splitlines())
    assert [{name: cell for name, cell in row.items() if name.startswith("value") and cell} for row in rows] == [
        {"value.id": "'12345678901234567890", "value.customer.name": "'=Ada"},
        {"value.total": "19.9"},
        {"value": "text"},
    ]


@pytest.mark.slow
def test_a_subject_that_no_topic_uses_gets_a_hint_and_is_deleted(node, console):
    registry = Registry(node)
    registry.register("console-orders", record(("id", "long")))
    console.open("schemas/console-orders")
    console.sees("name it console-orders-value")
    console.open_dialog("Delete")
    console.sees("This deletes 1 version.")
    registry.register("console-orders", record(("id", "long"), ("note", "string", {"default": ""})))
    console.press("Delete subject")
    console.sees("This deletes 2 versions.")
    console.submit("Delete subject")
    assert "console-orders" not in registry.get("subjects")
