"""Checks the promise of a queue by what its clients have seen. It asks no broker.

Workers append lines `EVENT NUMBER DELIVERY` to one journal:

    failed      the worker got the job, and does not accept it
    done        the worker has done the job, and is about to accept it
    accepted    the broker has acknowledged that
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum

DELIVERIES_MAX = 5


class Kind(Enum):
    """What each worker does with a job."""

    GOOD = "good"
    # Fails at its first delivery.
    FLAKY = "flaky"
    FAILING = "failing"
    # Is rejected.
    INVALID = "invalid"


@dataclass(frozen=True)
class Letter:
    number: int
    value: bytes
    deliveries: int


def kind_of(number: int) -> Kind:
    return {7: Kind.FLAKY, 17: Kind.FAILING, 27: Kind.INVALID}.get(number % 50, Kind.GOOD)


def violations(sent: Mapping[int, bytes], journal: Iterable[str], letters: list[Letter]) -> Iterator[str]:
    """`sent` has the values of the jobs by their numbers. The queue must be empty."""
    deliveries: dict[int, list[int]] = defaultdict(list)
    accepted: dict[int, int] = {}
    done: set[int] = set()
    for line in journal:
        event, *numbers = line.split()
        number, delivery = map(int, numbers)
        if event == "accepted":
            accepted[number] = min(delivery, accepted.get(number, delivery))
        else:
            deliveries[number].append(delivery)
        if event == "done":
            done.add(number)
    for number in sorted(sent.keys() - done - {letter.number for letter in letters}):
        yield f"job {number} is lost: it is neither done nor a dead letter"
    for number, counts in deliveries.items():
        if number not in sent:
            yield f"job {number} was delivered, but is not among those to do"
        if max(counts) > DELIVERIES_MAX or len(set(counts)) < len(counts):
            yield f"job {number} has wrong numbers of deliveries: {counts}"
        if number in accepted and max(counts) > accepted[number]:
            yield f"job {number} returned after it was accepted"
    for letter in letters:
        if letter.value != sent.get(letter.number):
            yield f"the dead letter of job {letter.number} has another value"
        if letter.number in accepted:
            yield f"job {letter.number} is a dead letter although it was accepted"
        if kind_of(letter.number) != Kind.INVALID and letter.deliveries != DELIVERIES_MAX:
            yield f"job {letter.number} is a dead letter after {letter.deliveries} deliveries"
