"""The command and the API report the same problems for each broken state."""

import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import threading
import time

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from tests.harness import neighbours
from tests.harness.backups import Backup
from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.disks import fill, small_disk
from tests.harness.links import relay_links
from tests.harness.marks import long, slow
from tests.harness.nodes import kafka_settings, wait_for_log
from tests.harness.programs import BINARY
from tests.harness.scenes import corrupt, corrupt_records
from tests.harness.tiered_topics import ENABLE, create_evicted_topic
from tests.harness.waiting import eventually

SMALL = ["--memory", "128MiB"]
WATCHER = ("watcher", "the password of watcher")


def add_watcher(node):
    """It may describe the cluster, and no topic."""
    node.call("PUT", "users/watcher", {"password": WATCHER[1]})
    rule = {"principal": "User:watcher", "operation": "describe", "resource_type": "cluster", "name": "kafka-cluster"}
    node.call("POST", "acls", rule)


def transaction(node, topic, timeout_ms=60_000):
    producer = Producer(
        {**kafka_settings(node), "transactional.id": "billing", "transaction.timeout.ms": timeout_ms, "log_level": 0}
    )
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, b"open", partition=0)
    assert producer.flush(60) == 0
    return producer


def topic_on_last_node(nodes):
    nodes[0].create("single", replication_factor=1)
    nodes[0].run("topic", "move", "single", "-p", "0", "--to", str(len(nodes)))
    known_to_all(nodes, "single")


@contextlib.contextmanager
def full_disk(directory):
    with small_disk(directory) as disk, cluster(disk) as [node]:
        fill(disk)
        yield node


@contextlib.contextmanager
def compaction_without_space(directory):
    with small_disk(directory, "size=64m") as disk, cluster(disk) as [node]:
        path = node.create("state", configs={"segment.bytes": str(16 << 20)})
        for number in range(34):
            node.append(path, [{"key": str(number % 2), "value": "v" * 500_000}])
        with open(disk / "filler", "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(disk).free - (8 << 20))
        node.run("topic", "alter-config", "state", "-c", "cleanup.policy=compact", "--yes")
        # A start checks at once.
        yield node.restart()
        (disk / "filler").unlink()
        healthy([node])


@contextlib.contextmanager
def blocked_dead_letter(directory):
    with cluster(directory) as [node]:
        node.create("dlq.mails")
        node.append(node.create("mails", configs={"queue.enable": "true"}), [{"value": "bad"}])
        [job] = eventually("the job", lambda: node.call("POST", "queues/mails/receive", lease=600)["jobs"])
        node.call("POST", f"queues/mails/leases/{job['receipt']}/reject")
        yield node


@contextlib.contextmanager
def full_queue(directory):
    with small_disk(directory) as disk, cluster(disk) as [node]:
        node.append(node.create("mails", configs={"queue.enable": "true"}), [{"value": "old"}])
        fill(disk)
        yield node


@contextlib.contextmanager
def long_backlog(directory):
    with small_disk(directory) as disk, cluster(disk) as [node]:
        node.call("POST", "queues", {"name": "mails"})
        # The outcomes of these jobs need more than the whole disk.
        for _ in range(8):
            node.send("POST", "/v1/queues/mails/jobs", b"job\n" * 10_000, format="lines")
        yield node


@contextlib.contextmanager
def many_transactional_ids(directory):
    with cluster(directory, flags=SMALL) as [node]:
        node.create("t")
        transaction(node, "t").commit_transaction(60)
        with socket.create_connection(node.holders[0].getsockname()) as connection, connection.makefile("rwb") as stream:
            for number in range(10_000):
                request = struct.pack(">hhihh1000si", 22, 1, number, -1, 1000, b"%1000d" % number, 60_000)
                stream.write(struct.pack(">i", len(request)) + request)
                stream.flush()
                if stream.read(24)[12:14] != bytes(2):
                    break
        yield node


@contextlib.contextmanager
def many_offsets(directory):
    with cluster(directory, flags=SMALL) as [node]:
        node.create("t", 100)
        with pytest.raises(KafkaException):
            for number in range(100):
                with contextlib.closing(Consumer({**kafka_settings(node), "group.id": f"g{number}", "log_level": 0})) as consumer:
                    consumer.commit(offsets=[TopicPartition("t", it, 0, "m" * 4000) for it in range(100)], asynchronous=False)
        yield node


@contextlib.contextmanager
def many_producers(directory):
    with cluster(directory, flags=SMALL) as [node]:
        path = node.create("t", 100)
        for number in range(400):
            try:
                node.append(path, [{"partition": it, "value": 1} for it in range(100)], producer=f"p{number}", sequence=1)
            except AssertionError:
                break
        yield node


@contextlib.contextmanager
def many_schemas(directory):
    with cluster(directory, flags=SMALL) as [node]:
        for number in range(1000):
            schema = {"type": "record", "name": f"R{number}", "doc": "d" * 12_000, "fields": []}
            if node.send("POST", f"/subjects/s{number}/versions", {"schema": json.dumps(schema)}).status != 200:
                break
        yield node


@contextlib.contextmanager
def corrupt_coordinator(directory):
    with cluster(directory) as [node]:
        node.create("t")
        transaction(node, "t").commit_transaction(60)
        corrupt(node, "__transaction_state", b"billing")
        yield node


@contextlib.contextmanager
def dead_node(directory):
    with cluster(directory, 3) as nodes:
        nodes[0].create("replicated")
        topic_on_last_node(nodes)
        nodes[2].kill()
        at_once = nodes[0].get("cluster")
        assert not at_once["healthy"] and "Node 3" in at_once["problems"][0]["summary"]
        client = Producer({**kafka_settings(nodes[0]), "log_level": 0})
        eventually("no leader in Metadata", lambda: client.list_topics(timeout=60).topics["single"].partitions[0].leader == -1)
        yield nodes[0]
        assert [node["version"] is None for node in nodes[1].get("nodes")["nodes"]] == [False, False, True]
        nodes[2].start()
        healthy(nodes)


@contextlib.contextmanager
def lost_directory(directory):
    with cluster(directory, 3) as nodes:
        topic_on_last_node(nodes)
        nodes[2].kill()
        shutil.rmtree(nodes[2].directory / "data")
        nodes[2].start()
        yield nodes[0]


@contextlib.contextmanager
def lost_partition(directory):
    with cluster(directory, 3) as nodes:
        topic_on_last_node(nodes)
        nodes[0].append("topics/single/records", [{"value": "lost"}])
        nodes[2].kill()
        shutil.rmtree(nodes[2].directory / "data/topics/single-0")
        nodes[2].start()
        yield nodes[0]


@contextlib.contextmanager
def overdue_transaction(directory):
    with cluster(directory, 3) as nodes:
        topic_on_last_node(nodes)
        producer = transaction(nodes[0], "single", timeout_ms=10_000)
        nodes[2].kill()
        yield nodes[0]
        del producer


@contextlib.contextmanager
def hidden_topic(directory):
    with cluster(directory, 3, logins=True) as nodes:
        nodes[0].create("secret")
        add_watcher(nodes[0])
        nodes[2].kill()
        nodes[0].login = WATCHER
        yield nodes[0]


@contextlib.contextmanager
def hidden_corrupt_topic(directory):
    with cluster(directory, logins=True) as [node]:
        path = node.create("secret")
        for value in ["damaged", "intact"]:
            node.append(path, [{"value": value}])
        add_watcher(node)
        corrupt(node, "secret", b"damaged")
        node.send("GET", f"/v1/{path}")
        node.login = WATCHER
        yield node


@contextlib.contextmanager
def no_inodes(directory):
    with small_disk(directory, "size=16m,nr_inodes=500") as disk, cluster(disk) as [node]:
        with contextlib.suppress(OSError):
            for number in range(500):
                (disk / f"filler-{number}").touch()
        for number in range(20):
            (disk / f"filler-{number}").unlink()
        began = time.monotonic()
        producer = Producer({**kafka_settings(node), "transactional.id": "x", "log_level": 0})
        with pytest.raises(KafkaException):
            producer.init_transactions(2)
        wait_for_log(node, "cannot create an internal topic")
        del producer
        attempts = node.log().count("cannot create an internal topic")
        assert attempts <= 1 + time.monotonic() - began, "at most one attempt in a second"
        yield node


@contextlib.contextmanager
def repeating(action):
    def repeat():
        while not done.wait(0.2):
            action()

    done = threading.Event()
    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


@contextlib.contextmanager
def growing_topic(directory):
    def grow():
        for path in paths:
            node.append(path, [{"value": "x" * 1000}])

    with small_disk(directory) as disk, cluster(disk) as [node]:
        paths = [node.create("events"), node.create("bounded", configs={"retention.bytes": "10000"})]
        with repeating(grow):
            yield node


@contextlib.contextmanager
def stalled_uploads(directory):
    backup = Backup(directory)
    with small_disk(directory / "disk") as disk, cluster(disk, flags=backup.flags("1s")) as [node]:
        path = node.create("events", configs={ENABLE: "true"})
        node.run("backup", "now")
        backup.directory.rename(directory / "away")
        backup.directory.touch()
        with repeating(lambda: node.append(path, [{"value": "x" * 1000}])):
            yield node


@contextlib.contextmanager
def tiers_without_backup(directory):
    with cluster(directory, flags=Backup(directory).flags()) as [node]:
        node.create("t", configs={ENABLE: "true"})
        node.kill()
        node.flags = []
        yield node.start().ready()


@contextlib.contextmanager
def lost_tier(directory, logins=False):
    backup = Backup(directory, encrypted=logins)
    with cluster(directory, flags=backup.flags(), logins=logins) as [node]:
        login_flags = ["--security=sasl_plaintext", "--user=admin", f"--password-file={directory}/password"]
        create_evicted_topic(node, "t", login_flags if logins else [])
        for path in backup.directory.glob("*/tier*/**/*"):
            if path.is_file():
                path.unlink()
        node.send("GET", "/v1/topics/t/records", offset="start")
        yield node


@contextlib.contextmanager
def hidden_lost_tier(directory):
    with lost_tier(directory, logins=True) as node:
        add_watcher(node)
        node.login = WATCHER
        yield node


@contextlib.contextmanager
def busy_connections(directory, logins=False):
    def use():
        for client in clients:
            client.poll(0)

    with cluster(directory, flags=["--max-connections", "4"], logins=logins) as [node]:
        node.create("t")
        settings = {**kafka_settings(node), "group.id": "g", "fetch.wait.max.ms": 100, "log_level": 0}
        clients = [Consumer({**settings, "enable.auto.commit": False}) for _ in range(12)]
        for client in clients:
            client.assign([TopicPartition("t", 0, 0)])
        with repeating(use):
            yield node


@contextlib.contextmanager
def more_slow_producers_than_memory(directory):
    with cluster(directory, flags=SMALL) as [node]:
        request = neighbours.produce("t", bytes(900_000))
        with neighbours.Crowd(node.kafka, [request] * 40, sends=neighbours.SLOW):
            yield node


def busy_connections_with_logins(directory):
    return busy_connections(directory, logins=True)


@contextlib.contextmanager
def broken_link(directory, directions=2):
    with cluster(directory, 3, prepare=relay_links) as nodes:
        path = nodes[0].create("t", 3)
        known_to_all(nodes, "t")
        producers = [Producer({**kafka_settings(nodes[2]), "transactional.id": f"x{it}", "log_level": 0}) for it in range(6)]
        for producer in producers:
            producer.init_transactions(60)
        healthy(nodes)
        for sender, receiver in [(1, nodes[1]), (2, nodes[0])][:directions]:
            receiver.relay.cut.add(sender)
        for node in nodes:
            eventually("the broken link", lambda node=node: "broken_link" in str(node.get("cluster")))
            for partition in range(3):
                record = {"partition": partition, "value": 1}
                eventually("an append", lambda node=node, record=record: node.try_append(path, record) is not None)
        eventually("a leader of each partition", lambda: "leaderless" not in str(nodes[0].get("cluster")))
        nodes[2].create("later")
        known_to_all(nodes, "later")
        for producer in producers:
            producer.begin_transaction()
            for partition in range(3):
                producer.produce("t", b"across the link", partition=partition)
            producer.commit_transaction(60)
        yield nodes[0]


def link_broken_in_one_direction(directory):
    return broken_link(directory, directions=1)


@contextlib.contextmanager
def two_replicas(directory):
    with cluster(directory, 3) as nodes:
        nodes[0].create("pair", replication_factor=2)
        nodes[0].run("topic", "move", "pair", "-p", "0", "--to", "2,3")
        nodes[2].kill()
        yield nodes[0]


@contextlib.contextmanager
def replica_in_doubt(directory):
    with cluster(directory, 3) as nodes:
        path = nodes[0].create("t")
        nodes[2].kill()
        nodes[0].append(path, [{"value": 1}])
        [partition] = json.loads(nodes[0].run("topic", "describe", "t", "--json").stdout)["partitions"]
        leader, other = nodes[:2] if partition["leader"] == 1 else nodes[1::-1]
        leader.kill()
        shutil.rmtree(leader.directory / "data/topics/t-0")
        leader.start()
        yield other


@contextlib.contextmanager
def lost_journals(directory):
    with cluster(directory, 3) as nodes:
        nodes[0].append(nodes[0].create("t"), [{"value": 1}])
        for node in nodes:
            node.kill()
        for node in nodes:
            (node.directory / "data/journal-0").unlink()
            node.start()
        eventually("the report", lambda: b"lost_records" in nodes[0].ready().send("GET", "/v1/cluster").body)
        for node in nodes:
            node.stop()
        for node in nodes:
            node.start()
        yield nodes[0]
        accept = ["cluster", "discard-lost", "--yes"]
        eventually("the acceptance", lambda: nodes[0].run(*accept) and nodes[0].get("cluster")["healthy"])


@contextlib.contextmanager
def lost_metadata(directory):
    with cluster(directory, 3) as nodes:
        healthy(nodes)
        segments = [max(node.directory.glob("data/topics/__cluster_metadata-0/*.log")) for node in nodes]
        nodes[0].create("forgotten")
        known_to_all(nodes, "forgotten")
        for node in nodes:
            node.stop()
        for node, segment in zip(nodes, segments, strict=True):
            os.truncate(segment, segment.read_bytes().index(b"forgotten"))
            node.start()
        yield nodes[0].ready()
        accept = ["cluster", "discard-lost", "--yes"]
        eventually("the acceptance", lambda: nodes[0].run(*accept) and nodes[0].get("cluster")["healthy"])


def command_health(node, tmp_path):
    settings = tmp_path / "client.properties"
    settings.write_text("".join(f"{name}={value}\n" for name, value in kafka_settings(node, node.login).items()))
    variables = {**os.environ, "XDG_CONFIG_HOME": str(tmp_path)}
    words = [BINARY, "cluster", "health", "--json", "--command-config", settings]
    result = subprocess.run(words, capture_output=True, env=variables, timeout=120)
    health = json.loads(result.stdout or "{}")
    assert result.returncode == (0 if health.get("healthy") else 1), result
    return health


@pytest.mark.parametrize(
    "state, expected",
    [
        (full_disk, {"full_disk": "node 1"}),
        slow(compaction_without_space, {"compaction": "no space to compact them: state/0"}),
        long(full_queue, {"queue": "unfinished job at offset 0"}),
        slow(long_backlog, {"queue": "reject new jobs"}),
        (blocked_dead_letter, {"queue": "Queue mails/0 cannot store its dead letters"}),
        slow(many_transactional_ids, {"full_share": "--transactional-id-expiry"}),
        long(many_offsets, {"full_share": "--offsets-retention"}),
        long(many_schemas, {"full_share": "schemas"}),
        (corrupt_coordinator, {"leaderless": "__transaction_state/", "corrupt": "backup"}),
        (
            dead_node,
            {"node_down": "Node 3", "leaderless": "single/0", "under_replicated": "replicated/0", "lagging_voter": "Node 3"},
        ),
        long(corrupt_records, {"corrupt": "discard-corrupt t -p 0"}),
        long(many_producers, {"full_share": "idempotent producers"}),
        long(lost_directory, {"missing_directory": "single/0"}),
        long(lost_partition, {"lost_records": "on node 3: single/0"}),
        long(overdue_transaction, {"overdue_transaction": "billing"}),
        long(hidden_topic, {"hidden": "1 have replicas missing"}),
        long(hidden_corrupt_topic, {"corrupt": "<hidden>/0"}),
        slow(no_inodes, {"full_disk": "no free inodes"}),
        long(growing_topic, {"filling_disk": "grow most: events."}),
        long(stalled_uploads, {"filling_disk": "stalled or slower than the producers"}),
        (tiers_without_backup, {"tiered_storage": "--backup"}),
        long(lost_tier, {"tiered_storage": "cannot read t/0 from tiered storage at offset 0"}),
        long(hidden_lost_tier, {"tiered_storage": "cannot read <hidden>/0"}),
        slow(busy_connections, {"connection_limit": "--max-connections"}),
        long(busy_connections_with_logins, {"connection_limit": "limit of 4 connections"}),
        long(more_slow_producers_than_memory, {"waiting_requests": "for requests; the largest parts are held by 127.0.0.1:"}),
        slow(broken_link, {"broken_link": "Nodes 1 and 2"}),
        long(link_broken_in_one_direction, {"broken_link": "Nodes 1 and 2"}),
        long(two_replicas, {"leaderless": "pair/0"}),
        long(replica_in_doubt, {"leaderless": "t/0"}),
        slow(lost_journals, {"lost_records": "most of their replicas have lost files"}),
        long(lost_metadata, {"lost_records": "__cluster_metadata/0"}),
    ],
)
def test_command_and_api_find_the_same(tmp_path, state, expected):
    def agree():
        response = node.send("GET", "/v1/cluster")
        if response.status != 200:
            return False
        of_api, of_command = response.data, command_health(node, tmp_path)
        print(of_api, of_command.get("problems"))
        texts = {it["kind"]: it["summary"] + it["next_step"] for it in of_api["problems"] + of_api["reminders"]}
        has_all = all(text in texts.get(kind, "") for kind, text in expected.items())
        if not (has_all and of_api["problems"] == of_command.get("problems")):
            return False
        assert of_api["healthy"] == of_command["healthy"] == (not of_api["problems"])
        return [it["kind"] for it in of_api["reminders"]] == [it["kind"] for it in of_command["reminders"]]

    with state(tmp_path) as node:
        eventually("the same problems", agree, seconds=90)


def test_no_node_may_stop_if_a_topic_needs_all_replicas(trio):
    trio[0].create("ledger", configs={"min.insync.replicas": "3"})
    try:
        known_to_all(trio, "ledger")
        assert "block writes to ledger" in trio[0].run("cluster", "health", "--wait", "1m").stdout
    finally:
        trio[0].call("DELETE", "topics/ledger")


def test_a_full_queue_fails_health_and_lets_nodes_stop(trio, tmp_path):
    def reported():
        health = command_health(trio[0], tmp_path)
        return [it["partitions"] for it in health["problems"]] == [["bounded/0"]] and health

    trio[0].call("POST", "queues", {"name": "bounded", "partitions": 1, "max_bytes": 10_000})
    try:
        eventually("a full queue", lambda: trio[0].send("POST", "/v1/queues/bounded/jobs", b"x" * 4000).status == 507)
        eventually("ready jobs", lambda: "wait for workers" in str(trio[1].get("cluster")["problems"]))
        health = eventually("the report", reported)
        assert not health["healthy"] and health["nodes_that_may_stop"] == [1, 2, 3]
    finally:
        trio[0].call("DELETE", "topics/bounded")


def test_wait_outlasts_a_start_and_ends_with_its_time(tmp_path):
    with cluster(tmp_path) as [node]:
        node.kill()
        with subprocess.Popen([BINARY, "cluster", "health", "-b", node.kafka, "--wait", "2m"], stdout=subprocess.PIPE) as waiting:
            node.run("cluster", "health", "--wait", "1s", status=1)
            node.start()
            assert waiting.stdout.read().startswith(b"healthy") and waiting.wait() == 0
