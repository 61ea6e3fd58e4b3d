"""Single requests do not pass through the thread of their shard."""

import contextlib
import re
from pathlib import Path

from tests.harness import wire
from tests.harness.clusters import cluster

REQUESTS = 300


def wakeups_of_shards(node):
    total = 0
    for thread in Path(f"/proc/{node.process.pid}/task").iterdir():
        # Other threads may end meanwhile.
        with contextlib.suppress(OSError):
            status = (thread / "status").read_text()
            if "Name:\tshard-" in status:
                total += int(re.search(r"^voluntary_ctxt_switches:\s+(\d+)", status, re.MULTILINE)[1])
    return total


def test_short_appends_rarely_wake_the_shard(tmp_path):
    with cluster(tmp_path, flags=["--shards", "1"]) as [node]:
        node.create("t")
        connection, batch = wire.Connection(node, None), wire.batch_of(value=b"x")
        before = wakeups_of_shards(node)
        with connection.socket:
            assert [connection.produce("t", batch) for _ in range(REQUESTS)] == [0] * REQUESTS
        # Through the mailbox, each needs two. Ticks and new blocks of the log need a few.
        assert 0 < before <= wakeups_of_shards(node) < before + REQUESTS
        assert len(node.read("topics/t/records", offset="start")) == REQUESTS
