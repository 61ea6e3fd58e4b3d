"""Retention after a downtime, and readers after a power loss."""

import contextlib
import itertools
import json
import shutil
import signal
import subprocess
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.marks import slow
from tests.harness.nodes import kafka_settings
from tests.harness.programs import BINARY
from tests.harness.records import next_records, send, values
from tests.harness.scenes import HOUR_MS, edit, weekend_passes
from tests.harness.waiting import eventually


def clock_findings(node):
    found = node.get("cluster")
    return [[it["next_step"] for it in found[key] if it["kind"] == "clock"] for key in ("problems", "reminders")]


def test_health_names_the_remedy_if_a_downtime_holds_back_retention(tmp_path):
    with cluster(tmp_path) as [node]:
        old = node.create("old", configs={"retention.ms": str(HOUR_MS)})
        weekend_passes(node)
        problems, [reminder] = clock_findings(node)
        assert not problems and "cluster confirm-time" in reminder

        # An append over HTTP rejects a record that is older than the retention.
        assert not send(Producer(kafka_settings(node)), "old", "of Sunday", timestamp=time.time_ns() // 10**6 - 24 * HOUR_MS)
        node.restart()  # Retention is checked at each start.
        eventually("a failing health", lambda: clock_findings(node)[0])
        assert "held back in 1 partition" in node.run("cluster", "health", status=1).stdout
        assert "--yes" in node.run("cluster", "confirm-time", status=1).stderr
        assert values(node.read(old, offset="start")) == ["of Sunday"]

        node.run("cluster", "confirm-time", "--yes")
        node.restart()
        eventually("the expiry of the old record", lambda: not node.read(old, offset="start"))
        assert clock_findings(node) == [[], []]


def sync_clicks(nodes):
    for node in nodes:
        node.stop()
        shutil.copytree(node.directory / "data/topics/clicks-0", node.directory / "synced")
    for node in nodes:
        node.start()
    healthy(nodes)


def lose_power(nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.copytree(node.directory / "synced", node.directory / "data/topics/clicks-0", dirs_exist_ok=True)
        edit(node.directory / "data/boot.json", lambda saved: saved.update(boot_id="before the power loss"))
        node.start()


@pytest.mark.parametrize("size", [1, slow(3)])
def test_groups_and_cursors_skip_no_record_that_was_written_after_a_power_loss(tmp_path, size):
    def write(prefix, count):
        for number in range(count):
            record = json.dumps({"value": f"{prefix}{number}"}).encode()
            eventually("a write", lambda record=record: nodes[0].try_append(path, record) is not None)

    def consume():
        return nodes[0].run("consume", "clicks", "-g", "readers", "-o", "start", "-e").stdout.split()

    with cluster(tmp_path, size, ["--group-initial-rebalance-delay", "0s"]) as nodes:
        path = nodes[0].create("clicks", configs={"flush": "os"})
        known_to_all(nodes, "clicks")
        write("synced", 2)
        sync_clicks(nodes)
        write("lost", 5)
        assert len(consume()) == 7
        cursors = [nodes[0].get(path, offset=offset)["cursor"] for offset in ["start", "end"]]

        lose_power(nodes)
        write("new", 8)
        healthy(nodes)
        new = [f"new{number}" for number in range(8)]
        assert values(nodes[0].read(path, offset="start")) == ["synced0", "synced1", *new]
        assert consume() == new
        for node, cursor in itertools.product(nodes, cursors):
            assert values(node.read(path, cursor=cursor, limit=3)) == new
            assert values(node.read(path, cursor=cursor, order="oldest")) == new
            assert values(next_records(node.events(path, cursor), 8)) == new


@contextlib.contextmanager
def node_with_unsynced_records(directory):
    with cluster(directory, flags=["--group-initial-rebalance-delay", "0s"]) as [node]:
        path = node.create("clicks", configs={"flush": "os"})
        node.append(path, [{"value": "synced"}])
        sync_clicks([node])
        node.append(path, [{"value": "lost"}] * 5)
        yield node, path


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 5, 8])
@pytest.mark.parametrize("flags", [[], ["-g", "readers"]], ids=["alone", "member"])
def test_running_consumer_goes_back_after_a_power_loss(tmp_path, flags, count):
    with node_with_unsynced_records(tmp_path) as (node, path):
        command = [BINARY, "consume", "clicks", *flags, "-o", "start", "-n", str(6 + count), "-b", node.kafka]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as consumer:
            try:
                assert [consumer.stdout.readline() for _ in range(6)][-1] == "lost\n"
                consumer.send_signal(signal.SIGSTOP)
                lose_power([node])
                node.ready()
                new = [f"new{number}" for number in range(count)]
                node.append(path, [{"value": value} for value in new])
                consumer.send_signal(signal.SIGCONT)
                assert consumer.communicate(timeout=60)[0].split() == new
            finally:
                consumer.kill()


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 8])
def test_group_goes_back_if_a_member_commits_lost_records_after_a_power_loss(tmp_path, count):
    with node_with_unsynced_records(tmp_path) as (node, path):
        node.run("consume", "clicks", "-g", "readers", "-o", "start", "-e")
        member = Consumer({**kafka_settings(node), "group.id": "readers", "log_level": 0})
        [late] = member.committed([TopicPartition("clicks", 0)], timeout=60)
        lose_power([node])
        node.ready()
        new = [f"new{number}" for number in range(count)]
        node.append(path, [{"value": value} for value in new])
        member.commit(offsets=[late], asynchronous=False)
        member.close()
        assert node.run("consume", "clicks", "-g", "readers", "-e").stdout.split() == new


@pytest.mark.slow
def test_readers_repeat_nothing_while_leaders_change(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        path = nodes[0].create("clicks", configs={"flush": "os"})
        known_to_all(nodes, "clicks")
        for number, (reader, restarted) in enumerate(zip(nodes, nodes[1:] + nodes[:1], strict=True)):
            events, cursor = reader.events(path, offset="end"), reader.get(path, offset="end")["cursor"]
            written = [f"{number}-before", f"{number}-after"]
            reader.append(path, [{"value": written[0]}])
            restarted.restart()
            healthy(nodes)
            reader.append(path, [{"value": written[1]}])
            assert values(next_records(events, 2)) == values(reader.read(path, cursor=cursor)) == written
