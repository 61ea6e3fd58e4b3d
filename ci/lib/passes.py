"""The record of when each long step last passed, and the steps that are due since.

A step is due if it has no pass, or if a path that it watches differs from the commit of its pass.
"""

import fcntl
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from .cache import git
from .scheduler import Result, Step

FILE = "ci/passes.txt"
NO_COMMIT = "-"
# The record changes with each pass, and no result depends on it.
EXCEPT_RECORD = f":(exclude){FILE}"


@dataclass(frozen=True)
class Pass:
    commit: str
    # An estimate until the step has passed with this record.
    seconds: int


def read(clone: Path) -> dict[str, Pass]:
    rows = (line.split() for line in (clone / FILE).read_text().splitlines() if line.strip() and not line.startswith("#"))
    return {name: Pass(commit, int(seconds)) for name, commit, seconds in rows}


def write(clone: Path, name: str, passed: Pass) -> None:
    """Replaces the line of the step. Runs with other caches may write other lines at the same time."""
    with (clone / FILE).open("r+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        lines = [format_line(name, passed) if line.split()[:1] == [name] else line for line in file]
        file.seek(0)
        file.writelines(lines)
        file.truncate()


def recorder(clone: Path, commit: str | None) -> Callable[[Result], None]:
    """Records each pass at once, so that an interrupted run keeps it. Without a commit, it records nothing."""

    def record(result: Result) -> None:
        if commit and result.error is None and result.name in read(clone):
            write(clone, result.name, Pass(commit, round(result.seconds)))

    return record


def format_line(name: str, passed: Pass) -> str:
    return f"{name:26} {passed.commit:12} {passed.seconds:5}\n"


def clean_commit(clone: Path) -> str | None:
    """Returns the commit of the clone, unless it has uncommitted changes."""
    if git(clone, "status", "--porcelain", "--untracked-files=all", "--", EXCEPT_RECORD):
        return None
    return git(clone, "rev-parse", "--short=12", "HEAD")


def due(clone: Path, steps: list[Step]) -> list[Step]:
    """Returns the oldest passes first."""
    passes = read(clone)
    times = {commit: commit_time(clone, commit) for commit in {passed.commit for passed in passes.values()}}

    def is_due(step: Step) -> bool:
        commit = passes[step.name].commit
        return times[commit] is None or has_changed(clone, commit, step.watches)

    return sorted(filter(is_due, steps), key=lambda step: times[passes[step.name].commit] or 0)


def fitting(steps: list[Step], passes: dict[str, Pass], seconds: float) -> list[Step]:
    """Takes the steps in their order, and passes over those that exceed the remaining time."""
    chosen = []
    for step in steps:
        if passes[step.name].seconds <= seconds:
            seconds -= passes[step.name].seconds
            chosen.append(step)
    return chosen


def commit_time(clone: Path, commit: str) -> int | None:
    """Returns `None` without a pass, and for a commit that the clone lacks, as after a rebase."""
    if commit == NO_COMMIT:
        return None
    command = ["git", "show", "--no-patch", "--format=%ct", commit, "--"]
    shown = subprocess.run(command, cwd=clone, capture_output=True, text=True)
    return int(shown.stdout) if shown.returncode == 0 else None


def has_changed(clone: Path, commit: str, watches: tuple[str, ...]) -> bool:
    """Uncommitted changes and new files count."""
    changed = git(clone, "diff", "--name-only", "--no-renames", commit, "--", *watches)
    return bool(changed or git(clone, "ls-files", "--others", "--exclude-standard", "--", *watches))
