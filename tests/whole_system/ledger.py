"""The first check: nothing acknowledged is lost, and nothing finished comes back, beyond what a command has announced.

It knows only the responses that the clients have got.
"""

import collections
import itertools
import threading
from dataclasses import dataclass, field


class Finding(Exception):
    """One of the three checks has failed."""


def require(is_true, what):
    if not is_true:
        raise Finding(what)


@dataclass
class Topic:
    # The partition and the offset of each acknowledged record, by its name.
    places: dict = field(default_factory=dict)
    # By partition: the offset below which a command has announced a deletion.
    trimmed: collections.Counter = field(default_factory=collections.Counter)

    def kept(self):
        return {name: place for name, place in list(self.places.items()) if place[1] >= self.trimmed[place[0]]}


@dataclass
class Group:
    # The acknowledged commit of each partition.
    commits: dict = field(default_factory=dict)
    # The names of the records that it has read.
    consumed: set = field(default_factory=set)


class Ledger:
    def __init__(self):
        self.numbers = itertools.count()
        self.topics = collections.defaultdict(Topic)
        # By the names of its records: "committed", "aborted" or "unknown".
        self.transactions = {}
        # The number of the latest acknowledged value of each key of the compacted topic.
        self.latest = {}
        self.groups = collections.defaultdict(Group)
        # The place of each stored job; the jobs that must not run again; and those that a command may have removed.
        self.jobs, self.finished, self.excused = {}, set(), set()
        # The jobs that a worker has got, and those that it has rejected.
        self.started, self.rejected = set(), set()
        self.jobs_lock = threading.Lock()
        # The offset of the job of each due time of the schedule.
        self.ticks = {}
        # The first and the last position of the schedule in each period without a disturbance, by the start of that period.
        self.tick_periods = {}
        self.schemas = {}
        self.revoked = set()

    def new_name(self):
        return str(next(self.numbers))

    def unfinished_jobs(self):
        with self.jobs_lock:
            return self.jobs.keys() - self.finished - self.excused


def check_records(topic, expected, stored):
    """`stored` has the name and the place of each record. Those without an acknowledgement may be there, but only once."""
    repeated = [name for name, count in collections.Counter(name for name, _ in stored).items() if count > 1]
    require(not repeated, f"{topic} has {len(repeated)} records twice, such as {repeated[:3]}")
    check_acknowledged(topic, expected, stored)


def check_acknowledged(topic, expected, stored):
    """The check for a producer that is not idempotent, whose retry may store a record again."""
    places, records = dict(stored), set(stored)
    lost = [(name, place, places.get(name)) for name, place in expected.items() if (name, place) not in records]
    require(not lost, f"{topic} has lost or moved {len(lost)} acknowledged records, such as {lost[:3]}")


def check_delivery(group, commits, partition, offset):
    """`commits` are those from before the member has got its partitions."""
    committed = commits.get(partition, 0)
    require(offset >= committed, f"the group {group} gets {partition}-{offset} again, after its commit of {committed}")


def check_transactions(transactions, names):
    for records, outcome in transactions.items():
        visible = sum(name in names for name in records)
        allowed = {"committed": [len(records)], "aborted": [0], "unknown": [0, len(records)]}[outcome]
        require(visible in allowed, f"{visible} records of the {outcome} transaction {records} are visible")


def check_compacted(latest, stored):
    """`stored` has the last value of each key."""
    stale = {key: stored.get(key) for key, number in latest.items() if stored.get(key, -1) < number}
    require(not stale, f"the compacted topic has lost the latest values of {stale}")
