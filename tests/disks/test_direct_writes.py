"""Kills and full disks with direct writes, on file systems that accept them, ignore them or copy on write."""

import contextlib
import itertools
import struct
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.harness import wire
from tests.harness.clusters import healthy
from tests.harness.disks import fill_blocks, make_image, mounted
from tests.harness.nodes import Node, supervised
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long

PARTITIONS = {"small": 8, "large": 1}
# The large ones are too long for the journal.
VALUE_BYTES = {"small": 12_000, "large": 300_000}
DISK_BYTES = 256 << 20
# The number of requests for each topic before a fault.
REQUESTS = 25


@contextlib.contextmanager
def mounted_without_image(system: str, options: str, directory: Path) -> Iterator[Path]:
    directory.mkdir()
    subprocess.run(["mount", "-t", system, "-o", options, system, directory], check=True)
    try:
        yield directory
    finally:
        subprocess.run(["umount", directory], check=True)


@pytest.fixture(params=["ext4", "xfs", "btrfs", "tmpfs", "overlay"])
def disk(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    system, image = request.param, tmp_path / "image"
    with contextlib.ExitStack() as stack:
        if system == "tmpfs":
            root = stack.enter_context(mounted_without_image(system, f"size={DISK_BYTES}", tmp_path / "disk"))
        else:
            make_image(image, "ext4" if system == "overlay" else system, DISK_BYTES)
            stack.callback(image.unlink)
            root = stack.enter_context(mounted(image, tmp_path / "disk"))
        if system == "overlay":
            layers = ["lowerdir", "upperdir", "workdir"]
            for layer in layers:
                (root / layer).mkdir()
            options = ",".join(f"{layer}={root / layer}" for layer in layers)
            root = stack.enter_context(mounted_without_image(system, options, tmp_path / "merged"))
        yield root


class Writer:
    """Writes to all partitions of a topic, and knows what each has acknowledged."""

    def __init__(self, node: Node, topic: str) -> None:
        self.node, self.topic = node, topic
        # Their checksums are slow, so a few batches take turns.
        values = [bytes([letter]) * (VALUE_BYTES[topic] + letter) for letter in b"abc"]
        self.batches = [(value.decode(), wire.batch_of(value=value)) for value in values]
        self.acknowledged: list[list[str]] = [[] for _ in range(PARTITIONS[topic])]
        self.requests = 0
        node.create(topic, partitions=PARTITIONS[topic])

    def write_until_failure(self) -> None:
        connection = wire.Connection(self.node, None)
        for value, batch in itertools.cycle(self.batches):
            try:
                errors = connection.produce_to_all(self.topic, PARTITIONS[self.topic], batch)
            except OSError, struct.error:
                return
            for values, error in zip(self.acknowledged, errors, strict=True):
                if not error:
                    values.append(value)
            self.requests += 1
            # This limits the rate, so that the load does not fill the disk before the test does.
            time.sleep(0.02)
            if any(errors):
                return

    def assert_stored(self) -> None:
        """The request that failed may be stored too. It counts as acknowledged once it has been read."""
        for partition, values in enumerate(self.acknowledged):
            records = self.node.read(f"topics/{self.topic}/records", partition=partition, offset="start")
            stored = [record["value"] for record in records]
            is_kept = stored[: len(values)] == values and len(stored) <= len(values) + 1
            assert is_kept, f"{self.topic}-{partition} has {len(stored)} records for {len(values)}"
            values[:] = stored
        self.requests = 0


def test_kill_and_full_disk_lose_no_acknowledged_record(tmp_path: Path, disk: Path) -> None:
    def fill_disk() -> None:
        fill_blocks(disk)
        eventually("a full disk", lambda: "full_disk" in str(node.get("cluster")["problems"]))

    node = Node(tmp_path / "node", ["--direct-writes", "always"])
    (disk / "data").mkdir()
    (node.directory / "data").symlink_to(disk / "data")
    # The node is killed first, which ends the writers.
    with ThreadPoolExecutor() as pool, supervised(node):
        node.start().ready()
        writers = [Writer(node, topic) for topic in PARTITIONS]
        for is_filled in [False, True]:
            healthy([node])
            loads = [pool.submit(writer.write_until_failure) for writer in writers]
            eventually("acknowledgements", lambda: all(writer.requests >= REQUESTS for writer in writers))
            if is_filled:
                fill_disk()
            node.kill()
            for load in loads:
                load.result()
            node.start().ready()
            for writer in writers:
                writer.assert_stored()
        (disk / "filler").unlink()
        healthy([node])
