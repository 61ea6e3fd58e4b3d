"""The page of the backup: on one node, and on three nodes with logins."""

import time
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from confluent_kafka import Consumer
from playwright.sync_api import expect

from tests.harness.backups import Backup, write_point
from tests.harness.browser import console_of, log_in
from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import kafka_settings
from tests.harness.records import values
from tests.harness.rights import user_with
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long
ORDERS = "topics/orders/records"


def restore_of(console, topic):
    return console.page.get_by_role("group", name=f"Restore of {topic}", exact=True)


def show_plan(console):
    console.press("Show plan")
    expect(console.page.get_by_role("dialog", name="Restore a topic")).to_have_count(0)


def back_up_and_turn_pages(console, node):
    for _ in range(20):
        write_point(node)
    console.go("backups")
    console.sees("The backup works")
    console.sees("backup.enable=false: scratch")
    console.press("Back up now")
    console.sees("Wrote restore point")
    newest = node.get("backup")["backup"]["last_point"]["point"]
    expect(console.page.get_by_role("cell").first).to_have_text(str(newest))
    console.press("Older")
    expect(console.page.get_by_role("cell").first).to_have_text(str(newest - 20))
    console.press("Newer")


def restore_the_planned_point(console, node):
    console.press("Restore a topic")
    console.enter("Topic or queue", "orders")
    console.press("Show plan")
    console.sees("choose a new name in “New name”")
    console.errors.clear()
    console.enter("New name", "planned")
    console.check("restore-request")
    show_plan(console)
    console.sees("This creates planned from orders")
    node.append(ORDERS, [{"value": "later", "partition": 0}])
    write_point(node)
    console.submit("Restore")
    expect(restore_of(console, "planned")).to_contain_text("restored")
    assert values(node.read("topics/planned/records", offset="start")) == ["first"]


def restore_at_a_time(console, node, empty):
    console.press("Restore a topic")
    console.enter("Topic or queue", "orders")
    console.enter("New name", "earlier")
    console.enter("From", "time")
    local = datetime.fromtimestamp(empty["time_ms"] // 1000, ZoneInfo("Europe/Berlin"))
    console.enter("Time", local.strftime("%Y-%m-%dT%H:%M:%S").removesuffix(":00"))
    show_plan(console)
    console.sees("The topic has no records at this point")
    console.check("restore-plan")
    console.press("Change the request")
    expect(console.page.get_by_label("New name")).to_have_value("earlier")
    console.submit("Cancel")
    assert node.send("GET", "/v1/topics/earlier").status == 404


def restore_a_deleted_topic(console, node):
    node.call("DELETE", "topics/orders")
    write_point(node)
    console.press("Restore orders")
    show_plan(console)
    console.submit("Restore")
    expect(restore_of(console, "orders")).to_contain_text("restored")
    assert values(node.read(ORDERS, offset="start")) == ["first", "later"]
    assert [row["offset"] for row in node.get("groups/billing/offsets")["offsets"] if row["partition"] == 0] == [1]
    console.check("backups")
    restore_of(console, "orders").get_by_role("button", name="Resume expiry").click()
    console.sees("Records beyond these limits are deleted at once")
    console.check("resume-expiry")
    console.submit("Resume expiry")
    expect(restore_of(console, "orders")).to_have_count(0)
    assert node.get("backup")["suspended_topics"]["names"] == ["planned"]


def retry_and_cancel_paused_restores(console, node, backup):
    # With the memory of these nodes, the record gets an object of its own, which a plan does not read.
    node.append(node.create("large"), [{"value": "v" * 900_000}])
    write_point(node)
    runs = {path: path.read_bytes() for path in backup.objects("data") if path.stat().st_size > 800_000}
    point = node.get("backup")["backup"]["last_point"]["point"]
    for path in runs:
        path.unlink()
    for topic in "retried", "cancelled":
        node.call("POST", "restores", {"source": "large", "topic": topic, "point": point})
        expect(restore_of(console, topic)).to_contain_text("The restore has paused on node")
    console.sees("The backup is failing")
    console.check("backups-paused")
    restore_of(console, "cancelled").get_by_role("button", name="Cancel restore").click()
    console.submit("Delete topic")
    expect(restore_of(console, "cancelled")).to_have_count(0)
    with console.page.expect_response(
        lambda response: response.request.method == "POST" and response.url.endswith("/restores")
    ) as retry:
        restore_of(console, "retried").get_by_role("button", name="Try again").click()
    assert retry.value.json()["continues"] and retry.value.json()["point"] == point
    for path, content in runs.items():
        path.write_bytes(content)
    eventually("the restore", lambda: node.send("POST", "/v1/restores", {"source": "large", "topic": "retried"}).status == 422)
    expect(restore_of(console, "retried")).to_contain_text("Resume expiry")


def restore_a_partial_point(console, nodes):
    node = nodes[0]
    node.call("POST", "topics", {"name": "single", "partitions": 3, "replication_factor": 1})
    known_to_all(nodes, "single")
    write_point(node)
    nodes[2].kill()
    console.sees("Node 3 does not respond")

    def is_partial():
        return node.send("POST", "/v1/backup/points").status == 409 and not node.get("backup")["backup"]["last_point"]["complete"]

    eventually("a partial point", is_partial)
    console.page.get_by_role("row").filter(has_text="partial").first.get_by_role("button").click()
    console.enter("Topic or queue", "single")
    console.enter("New name", "rest")
    show_plan(console)
    console.sees("The point is partial, and lacks the latest records of 1 partition")
    console.submit("Restore")
    expect(restore_of(console, "rest")).to_contain_text("Resume expiry")
    console.page.get_by_role("heading", name="Restore points").evaluate("heading => heading.scrollIntoView()")
    console.check("backups-partial")


def see_a_failure(console, backup):
    # The browser logs each request that fails.
    console.page.remove_listener("console", console.note)
    moved = backup.directory.rename(backup.directory.with_name("unmounted"))
    console.press("Back up now")
    console.sees("No complete restore point was written")
    console.sees("The backup is failing")
    console.check("backups-failing")
    console.go("overview")
    console.press("failing", "link")
    moved.rename(backup.directory)
    console.press("Back up now")
    console.sees("The backup works")
    console.sees("Points share most of their objects")
    console.page.on("console", console.note)


@pytest.mark.parametrize("size", [1, 3], ids=["default", "secured"])
def test_a_topic_is_backed_up_and_restored(tmp_path, size):
    is_secured = size > 1
    backup = Backup(tmp_path, encrypted=is_secured)
    with (
        cluster(tmp_path, size, [*backup.flags(), "--memory", "128MiB"], logins=is_secured) as nodes,
        console_of(nodes[0].url, "secured" if is_secured else "default") as console,
    ):
        node = nodes[0]
        node.create("scratch", configs={"backup.enable": False})
        node.create("orders", 3, configs={"retention.ms": 259_200_000})
        known_to_all(nodes, "orders")
        empty = write_point(node)
        eventually("the next second", lambda: int(time.time()) > empty["time_ms"] // 1000)
        node.append(ORDERS, [{"value": "first", "partition": 0}])
        node.call("POST", "groups/billing/reset", {"topic": "orders", "to": "end"})
        if is_secured:
            console.go("backups")
            log_in(console)
            console.sees("User:admin")
        back_up_and_turn_pages(console, node)
        see_a_failure(console, backup)
        restore_the_planned_point(console, node)
        restore_at_a_time(console, node, empty)
        restore_a_deleted_topic(console, node)
        retry_and_cancel_paused_restores(console, node, backup)
        if is_secured:
            viewer = user_with(node, "viewer", ("describe", "cluster", "kafka-cluster"))
            restore_a_partial_point(console, nodes)
            console.press("Log out")
            log_in(console, viewer)
            console.sees("User:viewer")
            console.go("backups")
            console.sees("1 that this user may not describe")
            expect(console.page.get_by_role("heading", name="Restore points").locator("..")).to_contain_text("Alter")
            expect(console.page.get_by_role("button", name="Back up now")).to_have_attribute("aria-disabled", "true")
            console.errors.clear()
            console.check("backups-viewer")


def test_without_a_backup_the_page_says_how_to_turn_it_on(node):
    with console_of(node.url, "default") as console:
        console.go("backups")
        console.sees("--backup s3://BUCKET/PREFIX")
        expect(console.page.get_by_role("button", name="Back up now")).to_have_count(0)
        console.check("backups-off")


def test_a_queue_is_restored_with_its_dead_letters_and_a_skipped_group_is_moved(tmp_path):
    with cluster(tmp_path, flags=Backup(tmp_path).flags()) as [node], console_of(node.url, "default") as console:
        node.call("POST", "queues", {"name": "mails"})
        node.append("topics/dlq.mails/records", [{"value": "letter"}])
        settings = {"group.protocol": "consumer", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        member = Consumer(kafka_settings(node) | settings | {"group.id": "alarm"})
        member.subscribe(["dlq.mails"])
        member.commit(member.poll(60), asynchronous=False)
        write_point(node)
        node.call("DELETE", "queues/mails")
        write_point(node)
        console.go("backups")
        console.press("Restore mails")
        show_plan(console)
        console.sees("Dead letters")
        console.submit("Restore")
        for topic in "dlq.mails", "mails":
            expect(restore_of(console, topic)).to_contain_text("restored")
        assert values(node.read("topics/dlq.mails/records", offset="start")) == ["letter"]
        console.sees("The group alarm did not get its offsets: it has members")
        member.close()
        console.press("Move alarm")
        console.submit("Move group")
        expect(restore_of(console, "dlq.mails")).not_to_contain_text("alarm")
        assert [row["offset"] for row in node.get("groups/alarm/offsets")["offsets"]] == [1]
