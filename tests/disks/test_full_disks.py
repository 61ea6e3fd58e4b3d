"""The remedies of the manual on small real file systems, with default configs, and what the commands say about the space."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import threading
import time

import pytest
from confluent_kafka import Producer

from tests.harness import wire
from tests.harness.clusters import cluster, healthy
from tests.harness.disks import fill as fill_disk
from tests.harness.disks import make_image, mounted, small_disk
from tests.harness.marks import slow
from tests.harness.nodes import Node, kafka_settings, supervised
from tests.harness.waiting import eventually

RECORDS = "topics/t/records"
DAY_MS = 86_400_000
KEPT = 20
TRIM = ["topic", "trim", "t", "--to", "end"]
REMEDIES = {
    "trim": ["topic", "trim", "t", "--to", f"-{KEPT}"],
    "size": ["topic", "alter-config", "t", "-c", "retention.bytes=2MiB", "--yes"],
    "age": ["topic", "alter-config", "t", "-c", "retention=1d", "--yes"],
    "delete": ["topic", "delete", "ballast"],
}


def write(node, number, age_ms=0, path=RECORDS):
    record = {"value": f"{number:06} " * 7000, "timestamp": int(time.time() * 1000) - age_ms}
    return node.try_append(path, record) is not None


def fill(node):
    """Writes old records, and then new ones until the disk is full. Returns the last ones, which each remedy retains."""
    node.create("t")
    ballast = node.create("ballast")
    for number in range(200):
        assert write(node, number, path=ballast) and write(node, number, age_ms=3 * DAY_MS)
    # Preallocated blocks can fill the disk for a moment, so it must stay full for several of the broker's checks.
    rejections = 0
    while rejections < 8 or "full_disk" not in str(node.get("cluster")["problems"]):
        number += 1
        rejections = 0 if write(node, number) else rejections + 1
        time.sleep(0.25 if rejections else 0)
    return node.read(RECORDS, offset=-KEPT)


@contextlib.contextmanager
def image_at_each_sync(node, image):
    """Stops the node after each sync, and keeps what has reached the device by then."""

    def copy_while_stopped():
        for line in tracer.stderr:
            if "attached" in line:
                attached.set()
            if line.split()[1:] == [f"{pid}]", "---", "stopped", "by", "SIGSTOP", "---"]:
                content = image.read_bytes()
                while content != (again := image.read_bytes()):
                    content = again
                images.append(image.with_name(f"crash-{len(images)}"))
                images[-1].write_bytes(content)
                os.kill(pid, signal.SIGCONT)

    pid, images, attached = node.process.pid, [], threading.Event()
    command = ["strace", "-f", "-p", str(pid), "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:signal=STOP"]
    with subprocess.Popen([*command, "-e", "status=none"], stderr=subprocess.PIPE, text=True) as tracer:
        thread = threading.Thread(target=copy_while_stopped)
        thread.start()
        try:
            assert attached.wait(60)
            yield images
        finally:
            tracer.terminate()
            thread.join()
            os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def node_on(image, directory):
    """Only its data directory is in the image."""
    node = Node(directory)
    with mounted(image, directory / "data"), supervised(node):
        yield node.start().ready()


@pytest.mark.long
@pytest.mark.parametrize("system", ["ext4", "xfs"])
@pytest.mark.parametrize("remedy", REMEDIES)
def test_remedy_frees_the_disk_and_survives_a_power_loss_at_each_sync(tmp_path, system, remedy):
    image = tmp_path / "image"
    make_image(image, system)
    with node_on(image, tmp_path / "node") as node:
        retained = fill(node)
        with image_at_each_sync(node, image) as images:
            began = time.monotonic()
            node.run(*REMEDIES[remedy])
            eventually("a write", lambda: write(node, 0))
            print(f"writing has resumed after {time.monotonic() - began:.1f} s and {len(images)} syncs")
    assert len(retained) == KEPT and len(images) > 2
    for crashed in images:
        with node_on(crashed, crashed.with_suffix(".node")) as node:
            assert node.read(RECORDS, offset=retained[0]["offset"])[:KEPT] == retained
        crashed.unlink()
    image.unlink()


def test_commands_report_the_space_that_returns_and_what_holds_the_rest(tmp_path):
    def space(*words):
        return json.loads(node.run("topic", *words, "--json").stdout)["space"]

    def stored():
        return sum(path.stat().st_size for path in directory.glob("*.log"))

    with cluster(tmp_path) as [node]:
        node.create("t", configs={"segment.bytes": str(1 << 20)})
        assert all(write(node, number) for number in range(100))
        directory = node.directory / "data/topics/t-0"
        first, second, third, *_ = sorted(directory.glob("*.log"))
        sizes = [path.stat().st_size for path in [first, second, third]]
        os.link(first, tmp_path / "link")
        with open(second, "rb"):
            assert "a hard link or another program" in node.run("topic", "trim", "t", "--to", "75", "--dry-run").stderr
            before, trimmed = stored(), space("trim", "t", "--to", "75")
        assert trimmed["held_bytes"] == pytest.approx(sum(sizes[:2]), rel=0.05)
        assert trimmed["freed_bytes"] == pytest.approx(sizes[2], rel=0.05)
        assert trimmed["shared_bytes"] > 0
        eventually("the deletion", lambda: not third.exists())
        assert before - stored() == pytest.approx(sum(sizes), rel=0.01)
        assert "this frees" in node.run("topic", "delete", "t").stderr


@pytest.mark.long
def test_size_limit_that_is_set_later_applies_inside_a_segment(tmp_path):
    def stored():
        return sum(path.stat().st_size for path in node.directory.glob("data/topics/t-0/*.log"))

    with cluster(tmp_path) as [node]:
        node.create("t")
        assert all(write(node, number) for number in range(150))
        node.run("topic", "alter-config", "t", "-c", "retention.bytes=3MiB", "--yes")
        # The limit ends inside a batch, and the new write segment may have 1 MiB of preallocated zeros.
        eventually("the limit", lambda: stored() < (4 << 20) + 100_000, seconds=120)
        assert stored() >= 3 << 20


def test_trim_does_not_promise_space_that_an_open_transaction_keeps(tmp_path):
    with cluster(tmp_path) as [node]:
        node.create("t")
        producer = Producer({**kafka_settings(node), "transactional.id": "open", "transaction.timeout.ms": 600_000})
        producer.init_transactions(60)
        producer.begin_transaction()
        for _ in range(10):
            producer.produce("t", bytes(600_000))
        assert producer.flush(60) == 0
        eventually("the warning", lambda: "open transaction" in node.run("topic", "trim", "t", "--to", "9", "--dry-run").stderr)


def test_emptying_does_not_promise_the_space_of_small_segments(tmp_path):
    with cluster(tmp_path) as [node]:
        node.create("t")
        assert write(node, 0)
        space = json.loads(node.run("topic", "empty", "t", "--yes", "--json").stdout)["space"]
        assert space["freed_bytes"] == 0 < space["shared_bytes"]


@pytest.mark.parametrize(("partitions", "obstacle"), [(20, "restarts"), slow(700, "transaction"), slow(700, "restarts")])
def test_trim_of_many_small_partitions_frees_a_full_disk(tmp_path, partitions, obstacle):
    def write_to_all(producer, value):
        for partition in range(partitions):
            producer.produce("t", value, partition=partition)
        assert producer.flush(60) == 0

    with small_disk(tmp_path, "size=32m") as disk, cluster(disk) as [node]:
        node.create("t", partitions=partitions)
        write_to_all(Producer(kafka_settings(node)), bytes(18_200_000 // partitions))
        if obstacle == "transaction":
            producer = Producer(kafka_settings(node) | {"transactional.id": "open", "transaction.timeout.ms": 600_000})
            producer.init_transactions(60)
            producer.begin_transaction()
            write_to_all(producer, b"open")
        healthy([node])
        fill_disk(disk)
        eventually("a full disk", lambda: not node.get("cluster")["healthy"])
        node.run("topic", "trim", "t", "--to", "1")
        if obstacle == "transaction":
            # This includes two checks of the retention, whose rolls would only take more space.
            time.sleep(5)
            assert len(list(node.directory.glob("data/topics/t-*/*.log"))) == partitions
            producer.abort_transaction(60)
        else:
            for _ in range(2):
                node.restart()
        eventually("free space", lambda: node.get("cluster")["healthy"], seconds=120)


@pytest.mark.long
def test_trim_frees_a_full_disk_although_its_entries_need_a_block_in_each_partition(tmp_path):
    def is_full():
        return all(connection.produce("filler", wire.batch_of(value=bytes(30_000))) for _ in range(20))

    partitions = 700
    with small_disk(tmp_path, "size=32m") as disk, cluster(disk) as [node]:
        node.create("t", partitions=partitions)
        node.create("filler")
        healthy([node])
        connection = wire.Connection(node, None)
        # Each segment then ends just before the end of a block.
        assert not any(connection.produce_to_all("t", partitions, wire.batch_of(value=bytes(24_304))))
        eventually("a full disk", lambda: is_full() and not node.get("cluster")["healthy"])
        assert next(node.directory.glob("data/topics/t-0/*.log")).stat().st_size % 4096 > 4000
        node.run("topic", "empty", "t", "--yes")
        eventually("free space", lambda: node.get("cluster")["healthy"] and shutil.disk_usage(disk).free > 5 << 20, seconds=120)


@pytest.mark.slow
def test_burst_of_new_producers_leaves_the_space_for_a_trim(tmp_path):
    def send_all():
        with contextlib.suppress(OSError):
            for batch in batches:
                connection.send_to_all("t", partitions, batch)

    def receive_all():
        with contextlib.suppress(OSError):
            for _ in batches:
                connection.receive()

    # These are about as many producers as the disk allows. The other batches then exceed its size.
    batches = [wire.batch_of(producer_id, sequence) for sequence in range(3) for producer_id in range(1, 550)]
    batches += [wire.batch_of(value=bytes(10_000))] * 60 + [wire.batch_of(value=bytes(1000))] * 50
    partitions = 24
    with small_disk(tmp_path) as disk, cluster(disk) as [node]:
        node.create("t", partitions=partitions)
        connection = wire.Connection(node, None)
        # Accepted batches may wait for space, and then the burst ends only after a trim.
        for half in [send_all, receive_all]:
            threading.Thread(target=half).start()
        eventually("a full disk", lambda: "full_disk" in str(node.get("cluster")["problems"]))
        eventually("a write after a trim", lambda: node.run(*TRIM) and write(node, 0))


def test_trim_and_start_work_after_a_roll_has_found_no_inode(tmp_path):
    with small_disk(tmp_path, "size=32m,nr_inodes=500") as disk, cluster(disk) as [node]:
        node.create("t", configs={"segment.bytes": str(1 << 20)})
        for _ in range(4):
            node.append(RECORDS, [{"value": "v" * 600_000}])
        with contextlib.suppress(OSError):
            for number in range(500):
                (disk / f"filler-{number}").touch()
        assert "inodes" in node.run("topic", "create", "new", status=1).stderr
        node.send("POST", f"/v1/{RECORDS}", b"the first of the next segment")
        node.run("topic", "trim", "t", "--to", "2")
        node.kill()
        node.start().ready().run("topic", "delete", "t")


@pytest.mark.long
def test_compaction_frees_a_full_disk(tmp_path):
    def is_accepted():
        return node.try_append(RECORDS, {"key": "k", "value": "v" * 100_000}) is not None

    with small_disk(tmp_path, "size=64m") as disk, cluster(disk) as [node]:
        node.create("t", configs={"cleanup.policy": "compact", "min.compaction.lag.ms": str(DAY_MS)})
        while is_accepted():
            pass
        node.run("topic", "alter-config", "t", "-c", "min.compaction.lag.ms=0")
        eventually("free space", lambda: os.statvfs(disk).f_bavail > os.statvfs(disk).f_blocks / 2, seconds=90)
        eventually("a write", is_accepted)


@pytest.mark.long
def test_trim_frees_a_full_follower_while_the_third_node_is_down(tmp_path):
    with cluster(tmp_path, 3, disks=["size=128m"]) as nodes:
        disk = nodes[0].directory
        nodes[1].create("t", configs={"segment.bytes": str(1 << 20)})
        healthy(nodes)
        eventually("a write", lambda: write(nodes[1], 0))
        nodes[2].kill()
        (disk / "filler").write_bytes(bytes(110 << 20))
        eventually("a write", lambda: write(nodes[1], 0))
        eventually("a full disk", lambda: not write(nodes[1], 0) and "full_disk" in str(nodes[1].get("cluster")), seconds=180)
        assert "stay in memory" not in nodes[0].log()
        assert os.statvfs(disk).f_bavail > 100
        nodes[1].run("topic", "trim", "t", "--to", "-2")
        eventually("a write", lambda: write(nodes[1], 0))


@pytest.mark.long
@pytest.mark.parametrize("has_election", [False, True])
def test_full_follower_that_is_behind_and_a_stopped_node_lose_nothing_and_fail_health(tmp_path, has_election):
    def write_some():
        for _ in range(15):
            eventually("a write", lambda: write(leader, 0))

    with cluster(tmp_path, 3, disks=["size=16m"]) as nodes:
        follower, leader, other = nodes
        leader.create("t")
        healthy(nodes)
        write_some()
        follower.stop()
        write_some()
        eventually("a smaller ISR", lambda: "under_replicated" in str(leader.get("cluster")["problems"]))
        write_some()
        fill_disk(follower.directory)
        follower.start()
        eventually("a full disk", lambda: "full_disk" in str(leader.get("cluster")["problems"]))
        other.stop()
        if has_election:
            leader.stop()
            leader.start()
        leader.run("cluster", "health", status=1)
        other.start()
        eventually("a leader", lambda: leader.send("GET", f"/v1/{RECORDS}").status == 200)
        assert leader.read(RECORDS, offset="44")
        eventually("the trim", lambda: leader.run("topic", "trim", "t", "--to", "end", status=None).returncode == 0, seconds=120)
        assert leader.read(RECORDS, offset="start") == []


@contextlib.contextmanager
def cluster_on_small_disks(tmp_path, size):
    """Yields the nodes, with the leader of the topic first. The topic takes half of each disk."""
    with cluster(tmp_path, size, disks=["size=24m"] * size) as nodes:
        nodes[0].create("t", configs={"segment.bytes": str(100 << 20)})
        healthy(nodes)
        for _ in range(12):
            eventually("a write", lambda: nodes[0].try_append(RECORDS, {"value": "v" * 900_000}))
        first = nodes[0].get("topics/t")["partition_states"][0]["leader"] - 1
        yield nodes[first:] + nodes[:first]


def fill_under_batches(leader, full):
    """Fills the disks of these nodes, and sends batches before the leader knows of that."""
    producer = Producer({**kafka_settings(leader), "retries": 0, "linger.ms": 0})
    producer.produce("t", b"connected")
    assert producer.flush(60) == 0
    for node in full:
        fill_disk(node.directory)
    for _ in range(8):
        producer.produce("t", bytes(900_000))
    producer.flush(3)


def trim_and_write(node):
    eventually("the trim", lambda: node.run(*TRIM, status=None).returncode == 0, seconds=120)
    eventually("a write", lambda: write(node, 0))


@pytest.mark.long
@pytest.mark.parametrize(
    ("full", "running"), [([1, 2], 3), ([0, 1], 3), ([0, 1, 2], 3), ([0], 2), ([1], 2), ([0, 1], 2)], ids=str
)
def test_trim_frees_a_majority_that_another_program_has_filled_under_a_batch(tmp_path, full, running):
    with cluster_on_small_disks(tmp_path, 3) as nodes:
        for node in nodes[running:]:
            node.stop()
        fill_under_batches(nodes[0], [nodes[number] for number in full])
        trim_and_write(nodes[0])


@pytest.mark.long
@pytest.mark.parametrize("remedy", ["start", "free"])
def test_trim_behind_inherited_batches_fails_and_names_remedies_that_work(tmp_path, remedy):
    with cluster_on_small_disks(tmp_path, 3) as [leader, follower, other]:
        other.stop()
        fill_under_batches(leader, [follower])
        leader.stop()
        leader.start()
        eventually("a full disk", lambda: "full_disk" in str(leader.send("GET", "/v1/cluster").data))
        trim, health = leader.run(*TRIM, status=1), leader.run("cluster", "health", status=1)
        assert "start the nodes that are down, or free other space" in trim.stderr
        assert "start the nodes that are down" in health.stderr and "Add space" in health.stdout
        if remedy == "start":
            other.start()
        else:
            (follower.directory / "filler").unlink()
        trim_and_write(leader)


@pytest.mark.long
def test_plan_over_http_has_the_blocked_partition_and_ends_with_the_block(tmp_path):
    def plan():
        response = leader.send("POST", "/v1/topics/t/trim", {"before": "end", "dry_run": True})
        return response.status == 200 and response.data

    with cluster_on_small_disks(tmp_path, 2) as [leader, follower]:
        fill_under_batches(leader, [follower])
        leader.restart()
        shown = eventually("the plan", plan)
        assert (shown["records"], shown["blocked_partitions"]) == (0, [0])
        (follower.directory / "filler").unlink()
        eventually("the end of the partition", lambda: (now := plan()) and now["records"])
        assert leader.failure("POST", "topics/t/trim", {"before": "end", "plan": shown["plan"]}) == (409, "plan_outdated")


@pytest.mark.long
@pytest.mark.parametrize("full", [[0], [1], [0, 1]], ids=str)
def test_trim_frees_a_partition_with_two_replicas(tmp_path, full):
    with cluster_on_small_disks(tmp_path, 2) as nodes:
        fill_under_batches(nodes[0], [nodes[number] for number in full])
        trim_and_write(nodes[0])
