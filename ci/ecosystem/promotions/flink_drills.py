"""Flink with an EXACTLY_ONCE sink across a promotion.

The drills trigger each checkpoint themselves. So the state from which the job restarts always has transactions with records,
whose commits Flink repeats.
"""
# mypy: disable-error-code="import-not-found"

import json
import signal
import subprocess
import urllib.request
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

import common
from checker import INPUT, KEYS, OUTPUT, result
from common import WAIT, Failed, eventually
from installation import SOURCES
from programs import FLINK_HEAP
from standby import (
    UNCOMMITTED,
    Standby,
    create_topic,
    expect_advice,
    expect_equal,
    log_of,
    records_of,
    start_node,
    wait_for,
    write_numbers,
)
from testbed import DIRECTORY, Processes, java

FIRST, SECOND, THIRD = range(120), range(120, 240), range(240, 360)
ADVICE = "give that sink a new `uid` and a new prefix for its transactional ids, and start it with --allowNonRestoredState"
SETTINGS = {
    "execution.checkpointing.interval": "1 d",
    # Otherwise the first checkpoint comes at a random time within the interval.
    "execution.checkpointing.min-pause": "1 d",
    "restart-strategy.fixed-delay.attempts": "2",
}


def results_in(address: str, settings: dict[str, str] | None = None) -> Counter[str]:
    return Counter((record[4] or b"").decode() for record in records_of(address, OUTPUT, settings))


def results_of(*parts: range) -> Counter[str]:
    return Counter(result(number) for numbers in parts for number in numbers)


def expect_results(address: str, *parts: range) -> None:
    found, expected = results_in(address), results_of(*parts)
    expect_equal("missing results", list(expected - found), [])
    expect_equal("repeated or wrong results", list(found - expected), [])


class Job:
    """One run of flink/FlinkJob.java, controlled through Flink's REST API."""

    def __init__(self, processes: Processes, name: str, address: str, naming: str, *options: str, sink: str = "old") -> None:
        self.processes, self.name, self.address = processes, name, address
        self.directory = Path(processes.directory, name)
        self.directory.mkdir()
        (self.port,) = common.free_ports(1)
        settings = [f"-Dflink.{key}={value}" for key, value in {**SETTINGS, "rest.bind-port": self.port}.items()]
        properties = [*settings, f"-Dsink.uid={sink}-sink", f"-Dsink.prefix={sink}-ids", f"-Djava.io.tmpdir={self.directory}"]
        arguments = (address, self.directory, naming, INPUT, OUTPUT, KEYS, *options)
        command = java("FlinkJob", *arguments, heap=FLINK_HEAP, options=properties, installation=f"{DIRECTORY}/flink")
        self.process = processes.start(name, command)

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        wait_for(what, condition, self.processes, self.name, self.process)

    def request(self, path: str, body: dict[str, str] | None = None) -> dict[str, Any]:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", data, {"Content-Type": "application/json"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=WAIT) as response:
            return dict(json.load(response))

    def overview(self) -> dict[str, Any]:
        return dict(self.request("/jobs/overview")["jobs"][0])

    def is_running(self) -> bool:
        tasks = self.overview()["tasks"]
        return bool(tasks["running"] == tasks["total"])

    def operation(self, action: str, collection: str, body: dict[str, str]) -> dict[str, Any]:
        """Waits for the outcome. Flink does not exit while an outcome has not been fetched."""
        job = f"/jobs/{self.overview()['jid']}"
        path = f"{job}/{collection}/{self.request(f'{job}/{action}', body)['request-id']}"
        outcome = dict(eventually(f"{path} is complete", lambda: self.request(path).get("operation")))
        expect_equal(f"the failure of {path}", outcome.get("failure-cause"), None)
        return outcome

    def feed(self, numbers: range) -> None:
        """Leaves the results in open transactions."""
        write_numbers(self.address, numbers)
        self.wait("the results are written", lambda: results_of(numbers) <= results_in(self.address, UNCOMMITTED))
        self.wait("all tasks run", self.is_running)

    def commit(self, numbers: range) -> None:
        self.feed(numbers)
        self.operation("checkpoints", "checkpoints", {})
        self.wait("the results are committed", lambda: results_of(numbers) <= results_in(self.address))

    def status(self) -> int:
        eventually(f"{self.name} ends", lambda: self.process.poll() is not None)
        return int(self.process.returncode)

    def stop_with_savepoint(self) -> str:
        outcome = self.operation("stop", "savepoints", {"targetDirectory": f"file://{self.directory}/savepoints"})
        expect_equal(f"the exit status of {self.name}", self.status(), 0)
        return str(outcome["location"])

    def kill(self) -> str:
        """Returns the last checkpoint."""
        self.processes.stop(self.process, signal.SIGKILL)
        complete = [file.parent for file in self.directory.glob("checkpoints/*/chk-*/_metadata")]
        return max(complete, key=lambda path: int(path.name.removeprefix("chk-"))).as_uri()

    def expect_no_refused_commit(self) -> None:
        """After some errors of a commit, Flink only logs a loss and continues."""
        lines = log_of(self.processes, self.name).splitlines()
        expect_equal("errors of commits", [line for line in lines if "KafkaCommitter" in line], [])

    def expect_failed_commit(self) -> None:
        if self.status() == 0 or "InvalidPidMappingException" not in log_of(self.processes, self.name):
            raise Failed(f"{self.name} did not fail for an unknown transaction:\n{self.processes.last_lines(self.name)}")


def begin(processes: Processes, naming: str) -> tuple[common.Node, Standby, Job]:
    subprocess.run([SOURCES / "flink/install"], check=True)
    source = start_node(processes, "source")
    create_topic(source.address, INPUT)
    create_topic(source.address, OUTPUT)
    standby = Standby(processes, source.address)
    job = Job(processes, "flink-at-source", source.address, naming)
    job.commit(FIRST)
    standby.wait_for_copies(INPUT, OUTPUT)
    return source, standby, job


def planned(processes: Processes, naming: str) -> None:
    source, standby, job = begin(processes, naming)
    job.feed(SECOND)
    savepoint = job.stop_with_savepoint()
    standby.promote()
    source.stop()

    job = Job(processes, "flink-at-target", standby.address, naming, "--fromSavepoint", savepoint)
    job.commit(THIRD)
    job.stop_with_savepoint()
    job.expect_no_refused_commit()
    expect_results(standby.address, FIRST, SECOND, THIRD)


def forced(processes: Processes, naming: str) -> None:
    source, standby, job = begin(processes, naming)
    standby.stop_mirror()
    job.commit(SECOND)
    restore = ("--fromSavepoint", job.kill())
    source.stop(signal.SIGKILL)
    expect_advice(standby.promote_by_force(), ADVICE)

    Job(processes, "flink-unchanged", standby.address, naming, *restore).expect_failed_commit()
    expect_results(standby.address, FIRST)

    job = Job(processes, "flink-with-new-sink", standby.address, naming, *restore, "--allowNonRestoredState", sink="new")
    job.commit(THIRD)
    job.stop_with_savepoint()
    job.expect_no_refused_commit()
    # The counts in these results include the lost numbers, which shows that the other operators have kept their state.
    expect_results(standby.address, FIRST, THIRD)
