"""Runs steps at the same time, as far as their order and the machine allow. The output of a step is printed when it ends."""

import contextlib
import enum
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

from . import ROOT

POLL_SECONDS = 0.2
# Time for a step to remove its processes, mounts and namespaces after SIGTERM.
STOP_SECONDS = 10
FAILURE_LINES = 60
# The exit status of a step whose service cannot be reached: EX_UNAVAILABLE of sysexits.h.
UNAVAILABLE_STATUS = 69
NOT_CHECKED = "NOT CHECKED, because its service cannot be reached"


class Lane(enum.Enum):
    """Steps of one lane share its capacity."""

    # Needs processor time and has no deadlines. Runs with the lowest priority, so that it cannot starve the other lane.
    COMPUTES = "computes"
    # Mostly waits for brokers, with deadlines.
    WAITS = "waits"


@dataclass(frozen=True)
class Step:
    name: str
    # Run by bash, which stops at the first command that fails.
    script: str
    lane: Lane
    # The part of the lane's capacity that it takes.
    weight: int = 1
    needs: tuple[str, ...] = ()
    directory: Path = ROOT
    # A step that hangs must not hide the results of the others.
    limit_seconds: int = 3600
    # It may exit with UNAVAILABLE_STATUS, which neither passes nor fails the run.
    needs_internet: bool = False
    # Pathspecs of git. A change there makes a long step due.
    watches: tuple[str, ...] = ()

    def is_called(self, name: str) -> bool:
        """The name of a step with parts stands for all of them."""
        return name in (self.name, self.name.partition("/")[0])


@dataclass(frozen=True)
class Result:
    name: str
    # `None` if it has passed.
    error: str | None
    started: float = 0
    seconds: float = 0
    output: str = ""
    # Of the processes that the step has waited for.
    processor_seconds: float = 0

    @property
    def has_failed(self) -> bool:
        return self.error not in (None, NOT_CHECKED)


@dataclass
class Running:
    step: Step
    log: IO[bytes]
    process: subprocess.Popen[bytes]
    started: float = field(default_factory=time.monotonic)
    processor_seconds: float = 0

    @classmethod
    def start(cls, step: Step) -> Running:
        log = tempfile.TemporaryFile()
        nice = ["nice", "-n", "19"] if step.lane is Lane.COMPUTES else []
        command = [*nice, "bash", "-euo", "pipefail", "-c", step.script]
        process = subprocess.Popen(
            command, cwd=step.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=os.setpgrp
        )
        return cls(step, log, process)

    def has_ended(self) -> bool:
        # The time of a child is added when it is reaped.
        before = processor_seconds_of_children()
        status = self.process.poll()
        self.processor_seconds += processor_seconds_of_children() - before
        return status is not None or time.monotonic() - self.started > self.step.limit_seconds

    def stop(self) -> None:
        """Ends its process group, including brokers that a failed step has left."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(STOP_SECONDS)
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def finish(self, origin: float) -> Result:
        status = self.process.poll()
        self.stop()
        errors = {0: None, None: f"stopped after {self.step.limit_seconds} s"}
        if self.step.needs_internet:
            errors[UNAVAILABLE_STATUS] = NOT_CHECKED
        with self.log:
            self.log.seek(0)
            output = self.log.read().decode(errors="replace")
        error = errors.get(status, f"failed with status {status}")
        seconds = time.monotonic() - self.started
        return Result(self.step.name, error, self.started - origin, seconds, output, self.processor_seconds)


def processor_seconds_of_children() -> float:
    times = os.times()
    return times.children_user + times.children_system


def with_needs(steps: list[Step], names: Iterable[str]) -> list[Step]:
    """The named steps and all that they need, in the order of `steps`, in which a step follows those that it needs."""
    wanted = set(names)
    for step in reversed(steps):
        if step.name in wanted:
            wanted.update(step.needs)
    return [step for step in steps if step.name in wanted]


def run(steps: list[Step], capacity: Mapping[Lane, int], on_end: Callable[[Result], None] = lambda _: None) -> list[Result]:
    """Starts earlier steps first. A failure stops only the steps that need the failed one."""
    origin, waiting = time.monotonic(), list(steps)
    running: list[Running] = []
    results: dict[str, Result] = {}
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        while waiting or running:
            for step in [step for step in waiting if all(need in results for need in step.needs)]:
                used = sum(other.step.weight for other in running if other.step.lane is step.lane)
                if failed := [need for need in step.needs if results[need].error]:
                    results[step.name] = Result(step.name, f"not run, because {failed[0]} did not pass")
                elif used == 0 or used + step.weight <= capacity[step.lane]:
                    running.append(Running.start(step))
                else:
                    continue
                waiting.remove(step)
            time.sleep(POLL_SECONDS)
            for ended in [one for one in running if one.has_ended()]:
                running.remove(ended)
                result = results[ended.step.name] = ended.finish(origin)
                print(
                    f"\n=== {result.name}: {result.error or 'passed'} in {result.seconds:.0f} s",
                    result.output.rstrip(),
                    sep="\n",
                    flush=True,
                )
                on_end(result)
    finally:
        for one in running:
            one.stop()
    return [results[step.name] for step in steps]


def print_failures(results: list[Result]) -> None:
    """Repeats the end of the output of failed steps, for readers who see only the end of the run."""
    for result in results:
        if result.error and result.output:
            print(f"\n=== {result.name}: {result.error}", *result.output.splitlines()[-FAILURE_LINES:], sep="\n")


def print_times(results: list[Result]) -> None:
    width = max(len(result.name) for result in results)
    print(f"\n{'step':{width}}  start, s  time, s  CPU, s  result")
    for result in results:
        times = f"{result.started:8.0f}  {result.seconds:7.0f}  {result.processor_seconds:6.0f}"
        print(f"{result.name:{width}}  {times}  {result.error or 'passed'}")
    seconds = max(result.started + result.seconds for result in results)
    print(f"{'total':{width}}  {'':8}  {seconds:7.0f}  {sum(result.processor_seconds for result in results):6.0f}")
