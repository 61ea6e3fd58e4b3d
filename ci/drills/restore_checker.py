"""Compares the responses to the clients of the drill `restore` with what is stored. It does no I/O."""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass


@dataclass
class Write:
    """A record, a transaction or a schema. Values are unique, and times are those of the monotonic clock."""

    values: list[str]
    began: float
    is_transaction: bool = False
    acknowledged: float | None = None
    # False for a transaction whose producer has never tried to commit it.
    may_be_visible: bool = True
    schema_id: int | None = None


@dataclass
class Timeline:
    backup_began: float = math.inf
    # Of the last restore: before the nodes start, and when they are ready.
    restored: float = math.inf
    ready: float = math.inf

    def is_after(self, write: Write) -> bool:
        """Whether the restored nodes have acknowledged it. Before they are ready, a response may be from the old ones."""
        if write.acknowledged is None:
            return False
        return write.began > self.restored or (write.acknowledged > self.ready and not write.is_transaction)

    def is_before(self, write: Write) -> bool:
        return write.acknowledged is not None and write.acknowledged < self.backup_began


def finding(what: str, values: Iterable[str]) -> Iterator[str]:
    if found := list(values):
        yield f"{what}: {len(found)}, such as {found[0]}"


def values_of(writes: Iterable[Write]) -> list[str]:
    return [value for write in writes for value in write.values]


def of_records(writes: list[Write], timeline: Timeline, stored: Counter[str]) -> Iterator[str]:
    before = values_of(filter(timeline.is_before, writes))
    after = values_of(filter(timeline.is_after, writes))
    aborted = values_of(write for write in writes if not write.may_be_visible)
    new = [write for write in writes if write.began > timeline.restored]
    torn = [write for write in new if len({value in stored for value in write.values}) > 1]
    yield from finding("acknowledged before the backup, and missing", (value for value in before if value not in stored))
    yield from finding("acknowledged after the restore, and missing", (value for value in after if value not in stored))
    yield from finding("aborted, and visible", (value for value in aborted if value in stored))
    yield from finding("stored twice", (value for value in before + values_of(new) if stored[value] > 1))
    yield from finding("in a new transaction that is visible in part", values_of(torn))


def of_group(name: str, writes: list[Write], timeline: Timeline, stored: Counter[str], received: set[str]) -> Iterator[str]:
    due = [value for value in values_of(filter(timeline.is_after, writes)) if value in stored]
    aborted = values_of(write for write in writes if not write.may_be_visible)
    yield from finding(f"written after the restore, and not read by {name}", (value for value in due if value not in received))
    yield from finding(f"aborted, and read by {name}", (value for value in aborted if value in received))


def of_offsets(before: dict[tuple[str, int], int], after: dict[tuple[str, int], int]) -> Iterator[str]:
    lower = (str(partition) for partition, offset in before.items() if after.get(partition, -1) < offset)
    yield from finding("offsets that were committed before the backup, and are lower now", lower)


def of_schemas(writes: list[Write], timeline: Timeline, stored: dict[str, int]) -> Iterator[str]:
    """`stored` has the id of each schema by its name."""
    names: dict[int | None, list[str]] = defaultdict(list)
    for write in writes:
        names[write.schema_id] += write.values
    due = [write for write in writes if timeline.is_before(write) or timeline.is_after(write)]
    yield from finding("ids of two schemas", (f"{number} of {both}" for number, both in names.items() if len(both) > 1))
    yield from finding("missing schemas", values_of(write for write in due if stored.get(write.values[0]) != write.schema_id))
