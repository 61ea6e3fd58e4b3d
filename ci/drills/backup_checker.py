"""Compares the responses to the clients of the drill `backup` with what a restored cluster has. It does no I/O.

A pipeline turns each order into an invoice, a shipment, a job and a row of a compacted table, in a transaction with its offset.
A worker stores a result for each job and then accepts it, or rejects it.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from restore_checker import finding


@dataclass(frozen=True, order=True)
class Order:
    partition: int
    offset: int
    name: str

    @property
    def change(self) -> tuple[str, str | None]:
        """A key of the table, which only one partition changes, and its value or a tombstone."""
        return f"{self.partition}-{self.offset % 10}", None if self.offset % 7 == 0 else self.name


@dataclass
class Responses:
    """When each success arrived, in seconds of the wall clock."""

    ordered: dict[Order, float] = field(default_factory=dict)
    committed: dict[str, float] = field(default_factory=dict)
    finished: dict[str, float] = field(default_factory=dict)


@dataclass
class Stored:
    """What consumers with `read_committed` get."""

    orders: list[Order]
    # By partition of the orders: the committed offset of the pipeline, and the end.
    positions: dict[int, int]
    ends: dict[int, int]
    # The names of orders, by topic.
    outputs: dict[str, list[str]]
    table: dict[str, str | None]

    @property
    def consumed(self) -> list[Order]:
        return sorted(order for order in self.orders if order.offset < self.positions[order.partition])


def of_point(responses: Responses, point_time: float, stored: Stored) -> Iterator[str]:
    orders = {order for order, time in responses.ordered.items() if time < point_time}
    committed = {name for name, time in responses.committed.items() if time < point_time}
    if not orders or not committed:
        yield "nothing was acknowledged before the point"
    yield from finding("acknowledged, and not at its offset", map(str, orders - set(stored.orders)))
    yield from finding("committed, and not consumed", committed - {order.name for order in stored.consumed})


def of_pipeline(stored: Stored) -> Iterator[str]:
    ahead = (str(partition) for partition, end in stored.ends.items() if stored.positions[partition] > end)
    yield from finding("partitions with the group after their end", ahead)
    consumed = Counter({order.name for order in stored.consumed})
    for topic, names in stored.outputs.items():
        yield from finding(f"consumed, and missing in {topic}", consumed - Counter(names))
        yield from finding(f"in {topic} twice, or without its order and offset", Counter(names) - consumed)
    table = dict(order.change for order in stored.consumed)
    yield from finding(
        "keys with a wrong value", (key for key in table | stored.table if table.get(key) != stored.table.get(key))
    )


def of_jobs(responses: Responses, point_time: float, stored: Stored, settled: set[str], delivered: set[str]) -> Iterator[str]:
    """`settled` have a result or a dead letter. The restored queue has `delivered` the others."""
    jobs = {order.name for order in stored.consumed}
    finished = {name for name, time in responses.finished.items() if time < point_time}
    yield from finding("unfinished jobs that are lost", jobs - settled - delivered)
    yield from finding("jobs that were finished, and are delivered again", finished & delivered)
    yield from finding("delivered jobs of no committed transaction", delivered - jobs)


def of_new_orders(old: Responses, new: Responses, stored: Stored) -> Iterator[str]:
    highest = {order.partition: order.offset for order in sorted(old.ordered)}
    yield from finding("new orders at used offsets", (str(it) for it in new.ordered if it.offset <= highest[it.partition]))
    yield from finding("new orders that are missing", map(str, set(new.ordered) - set(stored.consumed)))
