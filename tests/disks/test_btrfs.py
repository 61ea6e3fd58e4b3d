"""A node on btrfs, which needs free space to overwrite a file, and whose mounts have no device of their own."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.harness import wire
from tests.harness.clusters import healthy
from tests.harness.disks import fill_blocks, mounted
from tests.harness.nodes import Node, supervised
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long

PARTITIONS = 8
VALUE_BYTES = 4000


@pytest.fixture
def image(tmp_path: Path) -> Iterator[Path]:
    path = tmp_path / "image"
    with open(path, "wb") as file:
        file.truncate(200 << 20)
    subprocess.run(["mkfs.btrfs", "-q", path], check=True)
    yield path
    path.unlink()


@contextlib.contextmanager
def running(node: Node, image: Path) -> Iterator[Path]:
    """Yields the file system. The node is killed before that is unmounted."""
    with mounted(image, image.with_name("disk")) as disk, supervised(node):
        (disk / "data").mkdir(exist_ok=True)
        if not (node.directory / "data").exists():
            (node.directory / "data").symlink_to(disk / "data")
        healthy([node.start().ready()])
        yield disk


def write_through_the_journal(node: Node) -> list[bytes]:
    """Returns the values that each partition has. The last ones replace the zeros that the first syncs have caused."""
    node.create("t", partitions=PARTITIONS)
    healthy([node])
    values = [bytes([ord("a") + number]) * VALUE_BYTES for number in range(12)]
    for partition in range(PARTITIONS):
        for value in values[:8]:
            node.append("topics/t/records", [{"value": value.decode(), "partition": partition}])
    connection = wire.Connection(node, None)
    for value in values[8:]:
        assert not any(connection.produce_to_all("t", PARTITIONS, wire.batch_of(value=value)))
    assert max(path.stat().st_size for path in node.directory.glob("data/journal-?")) > 512
    return values


def assert_stored(node: Node, values: list[bytes]) -> None:
    for partition in range(PARTITIONS):
        records = node.read("topics/t/records", partition=partition, offset="start")
        assert [record["value"].encode() for record in records[: len(values)]] == values


def test_shutdown_needs_no_space_for_the_journal(tmp_path: Path, image: Path) -> None:
    node = Node(tmp_path / "node")
    with running(node, image) as disk:
        values = write_through_the_journal(node)
        fill_blocks(disk)
        eventually("a full disk", lambda: "full_disk" in str(node.get("cluster")["problems"]))
        assert all(wire.Connection(node, None).produce_to_all("t", PARTITIONS, wire.batch_of(value=b"rejected")))
        # The node has returned the blocks of its zeros by now.
        fill_blocks(disk)
        node.restart()
        assert_stored(node, values)
        fill_blocks(disk)
        node.run("topic", "delete", "t")


def test_disk_that_fills_under_load_stops_no_node_and_loses_no_record(tmp_path: Path, image: Path) -> None:
    def write_until_rejected() -> None:
        while not any(connection.produce_to_all("t", PARTITIONS, wire.batch_of(value=(value := b"%04000d" % len(values))))):
            values.append(value)

    node = Node(tmp_path / "node")
    with running(node, image) as disk, ThreadPoolExecutor() as pool:
        values = write_through_the_journal(node)
        connection = wire.Connection(node, None)
        load = pool.submit(write_until_rejected)
        fill_blocks(disk)
        load.result()
        eventually("a full disk", lambda: "full_disk" in str(node.get("cluster")["problems"]))
        node.kill()
        assert_stored(node.start().ready(), values)
        (disk / "filler").unlink()
        healthy([node])


def test_start_after_a_crash_takes_only_a_part_of_the_reserve(tmp_path: Path, image: Path) -> None:
    node = Node(tmp_path / "node")
    with running(node, image) as disk:
        values = write_through_the_journal(node)
        node.kill()
        # Otherwise the replay would need space for each partition, which the reserve may not have.
        stores = list(disk.glob("data/topics/t-*/*.log"))
        assert len(stores) == PARTITIONS and all(values[-1] in store.read_bytes() for store in stores)
        # Earlier versions allocated it as one extent.
        reserve = disk / "data/reserve"
        with open(reserve, "r+b") as file:
            size = reserve.stat().st_size
            file.truncate(0)
            os.posix_fallocate(file.fileno(), 0, size)
        fill_blocks(disk)
        assert_stored(node.start().ready(), values)
        node.run("topic", "trim", "t", "--to", "end")
        assert reserve.stat().st_size >= size // 4


def test_new_mount_is_noticed_although_each_start_has_its_own_namespace(tmp_path: Path, image: Path) -> None:
    def has_noticed() -> bool:
        return "mounted again" in node.log()

    service = tmp_path / "service"
    service.write_text(f'#!/bin/sh\nexec unshare --mount "{BINARY}" "$@"\n')
    service.chmod(0o755)
    node = Node(tmp_path / "node", binary=service)
    with running(node, image):
        node.kill()
        node.start().ready()
        assert not has_noticed()
    with running(node, image):
        assert has_noticed()
