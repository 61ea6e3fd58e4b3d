"""What the readers of the drill `tiering` must get, judged only by what the writers were acknowledged."""

import bisect
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from common import Failed

PARTITIONS = 4


class Record(NamedTuple):
    partition: int
    offset: int
    time_ms: int
    key: str
    checksum: int


class Outcome(Enum):
    # Its commit was never requested.
    ABORTED = "aborted"
    # Its commit was requested, but not acknowledged.
    UNKNOWN = "unknown"
    COMMITTED = "committed"


@dataclass
class Transaction:
    outcome: Outcome = Outcome.ABORTED
    # The time of the acknowledgement of each record, in milliseconds.
    acknowledged: dict[Record, float] = field(default_factory=dict)


def by_partition(records: list[Record]) -> list[list[Record]]:
    return [[record for record in records if record.partition == number] for number in range(PARTITIONS)]


def compare(reader: str, received: list[Record], expected: list[Record]) -> None:
    if received != expected:
        same = next((at for at, pair in enumerate(zip(received, expected, strict=False)) if pair[0] != pair[1]), None)
        at = min(len(received), len(expected)) if same is None else same
        raise Failed(f"{reader} got {received[at : at + 1]} instead of {expected[at : at + 1]}, after {at} right records")


class History:
    """The first complete read decides the transactions whose outcome is unknown: each must be there as a whole, or not at all."""

    def __init__(self, transactions: list[Transaction], first_read: list[Record]) -> None:
        seen = set(first_read)
        committed: list[Record] = []
        self.acknowledged: dict[Record, float] = {}
        for transaction in transactions:
            self.acknowledged |= transaction.acknowledged
            is_decided = transaction.outcome is Outcome.UNKNOWN and not seen.isdisjoint(transaction.acknowledged)
            if transaction.outcome is Outcome.COMMITTED or is_decided:
                committed += transaction.acknowledged
        self.committed = by_partition(sorted(committed))
        self.written = by_partition(sorted(self.acknowledged))

    def check_all(self, reader: str, received: list[Record]) -> None:
        for records, expected in zip(by_partition(received), self.committed, strict=True):
            compare(reader, records, expected)

    def check_uncommitted(self, reader: str, received: list[Record]) -> None:
        """Aborted transactions may have further records, whose acknowledgements were lost."""
        if len({record.key for record in received}) < len(received):
            raise Failed(f"{reader} got a record twice")
        known = [record for record in received if record in self.acknowledged]
        for records, expected in zip(by_partition(known), self.written, strict=True):
            compare(reader, records, expected)

    def first_at(self, partition: int, time_ms: int) -> int:
        """The index of the first committed record from the first written one with this time or a later one."""
        first = next(record for record in self.written[partition] if record.time_ms >= time_ms)
        return bisect.bisect_left(self.committed[partition], first)

    def lasts_after(self, time_ms: int, count: int) -> list[int]:
        """The offsets at which a read of about `count` records of each partition ends."""
        return [records[: self.first_at(number, time_ms) + count][-1].offset for number, records in enumerate(self.committed)]

    def check_from_time(self, reader: str, time_ms: int, count: int, received: list[Record]) -> None:
        """The search may also find a marker. Older records after that marker were acknowledged after the time."""
        for number, records in enumerate(by_partition(received)):
            first = self.first_at(number, time_ms)
            committed = self.committed[number]
            start = first
            while start > 0 and committed[start - 1] in records and self.acknowledged[committed[start - 1]] >= time_ms:
                start -= 1
            compare(f"{reader} from the time {time_ms}", records, committed[start : first + count])
