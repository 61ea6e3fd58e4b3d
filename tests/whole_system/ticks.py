"""A schedule that makes a job each second, and its worker. The checks use the headers of the jobs that the worker has got."""

import time
from dataclasses import dataclass

from tests.harness.waiting import eventually
from tests.whole_system.application import Application
from tests.whole_system.ledger import require
from tests.whole_system.system import persistently

QUEUE, SCHEDULE = "ticks", "tick"
PATH = f"queues/{QUEUE}/schedules/{SCHEDULE}"
INTERVAL_MS = 1000
# The nodes get this long to notice that their clocks are right again.
SETTLING_MS = 10_000


def now_ms():
    return time.time() * 1000


@dataclass(frozen=True)
class Position:
    """The due time of the last job, and the number of times that were skipped until then."""

    due: int
    skipped: int


class Ticks(Application):
    """Its progress is a job for a time after its start. A clock that is wrong may silence the schedule."""

    pause = 0.5

    def __init__(self, system, ledger):
        super().__init__(system, ledger)
        self.started_ms = now_ms()

    def step(self):
        if self.system.is_schedule_disturbed:
            self.progressed_at = time.monotonic()
        self.note_position()
        jobs = self.cluster.call("POST", f"queues/{QUEUE}/receive", limit=100, wait=1)["jobs"]
        new = [due for due in map(self.note_job, jobs) if due]
        accept(self.cluster, QUEUE, jobs)
        return any(self.started_ms < due < now_ms() + INTERVAL_MS for due in new)

    def note_job(self, job):
        """Returns its due time, unless it was delivered before."""
        headers = {header["key"]: header["value"] for header in job["headers"]}
        require(headers.get("laminarmq-schedule") == SCHEDULE, f"{job} does not name its schedule")
        due, ticks = int(headers["laminarmq-schedule-due"]), self.ledger.ticks
        require(due % INTERVAL_MS == 0, f"{job} is not for a due time")
        is_new = due not in ticks
        require(ticks.setdefault(due, job["offset"]) == job["offset"], f"{job} is for the same time as job {ticks[due]}")
        return due if is_new else None

    def note_position(self):
        """A period ends with this application, and with each disturbance."""
        schedule = self.cluster.call("GET", PATH)
        self.last_failure = f"no job for a recent time has arrived from {schedule}"
        if self.system.is_schedule_disturbed or not schedule["last_run"]:
            return
        began_ms = max(self.started_ms, self.system.schedule_disturbed_ms + SETTLING_MS)
        position = Position(schedule["last_run"]["due"], schedule["skipped"])
        first, last = self.ledger.tick_periods.get(began_ms, (position, position))
        if max(began_ms, last.due) <= position.due < now_ms() + INTERVAL_MS:
            self.ledger.tick_periods[began_ms] = first, position


def accept(cluster, queue, jobs):
    """A job whose outcome fails is delivered again."""
    if jobs:
        outcomes = [{"receipt": job["receipt"], "outcome": "accept"} for job in jobs]
        cluster.call("POST", f"queues/{queue}/outcomes", {"outcomes": outcomes})


def set_up(cluster):
    words = ["queue", "create", QUEUE, "--if-not-exists", "--lease", "10s", "--max-deliveries", "50"]
    persistently("the queue of the schedule", lambda: cluster.run(*words))
    timing = ["--every", f"{INTERVAL_MS // 1000}s", "--overlap", "allow"]
    persistently("the schedule", lambda: cluster.run("queue", "schedule", "set", QUEUE, SCHEDULE, *timing, "--value", "tick"))


def change(cluster, verb):
    persistently(f"`queue schedule {verb}`", lambda: cluster.run("queue", "schedule", verb, QUEUE, SCHEDULE))


def resume_after_restore(cluster):
    def is_reminded():
        reminders = persistently("health", lambda: cluster.call("GET", "cluster"))["reminders"]
        return any("queue schedule resume" in reminder["next_step"] for reminder in reminders)

    pause = persistently("the restored schedule", lambda: cluster.call("GET", PATH))["pause"]
    require(pause and pause["cause"] == "restored", f"the restored schedule has the pause {pause}")
    eventually("the reminder of the restored schedule", is_reminded)
    change(cluster, "resume")


def check_periods(life):
    """Each due time of a period has given a job, or is counted as skipped. The worker must still run."""
    ledger = life.ledger
    for first, last in list(ledger.tick_periods.values()):
        expected = (last.due - first.due) // INTERVAL_MS - (last.skipped - first.skipped)

        def delivered(first=first, last=last):
            return sum(first.due < due <= last.due for due in list(ledger.ticks))

        what = f"the {expected} times from {first} to {last} that were not skipped"
        life.await_condition(f"a job for one of {what}", lambda expected=expected: delivered() >= expected)
        require(delivered() == expected, f"there are {delivered()} jobs for {what}")
