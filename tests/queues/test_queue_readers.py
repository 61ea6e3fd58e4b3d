"""Which finished jobs a queue deletes while a disk is nearly full."""

import pytest

from tests.harness.clusters import cluster
from tests.harness.marks import slow
from tests.harness.nodes import Node
from tests.harness.queues import Queue
from tests.harness.waiting import eventually

# A queue is always short of space on so small a disk.
DISK = "size=48m"


def commit(node: Node, group: str, queue: Queue, offset: int) -> None:
    node.call("POST", f"groups/{group}/offsets", {"offsets": [{"topic": queue.name, "partition": 0, "offset": offset}]})


def start_offsets(queue: Queue) -> list[int]:
    return [state["start_offset"] for state in queue.node.get(f"topics/{queue.name}")["partition_states"]]


def finish_one(queue: Queue) -> None:
    queue.send("job")
    queue.finish_all(queue.take(1), "accept")


@pytest.mark.parametrize("size", [1, slow(3)])
def test_finished_jobs_stay_until_all_groups_have_read_them(tmp_path, size):
    with cluster(tmp_path, size, disks=[DISK] * size) as nodes:
        read, clock = (Queue.create(nodes, name, partitions=1) for name in ["read", "clock"])
        # In a cluster, these have several coordinators.
        groups = [f"audit-{number}" for number in range(2 * size)]
        read.send("job")
        for group in groups:
            commit(nodes[0], group, read, 0)
        finish_one(clock)
        eventually("the deletion of a job without readers", lambda: start_offsets(clock) == [1])
        read.finish_all(read.take(1), "accept")

        for number, group in enumerate(groups, 2):
            finish_one(clock)
            eventually("a further deletion", lambda number=number: start_offsets(clock) == [number])
            assert start_offsets(read) == [0]
            commit(nodes[0], group, read, 1)
        eventually("the deletion", lambda: start_offsets(read) == [1])
