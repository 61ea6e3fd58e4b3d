"""Runs one test and decides whether it is green, red, or neither."""

import os
import re
import signal
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from .build import Build, Program
from .catalog import Test
from .mutate import SWITCH
from .rust import production_part

GREEN = "green"
RED = "red"

# A test that runs longer is stopped and does not count as red, because a hang does not show the reason.
TEST_SECONDS = 120

_PANIC = re.compile(r"^thread '.*' .*panicked at ([^:\n]+):(\d+)", re.MULTILINE)


@dataclass(frozen=True)
class Verdict:
    found: str
    log: str = ""


def run_test(build: Build, test: Test, mutant: str) -> Verdict:
    """Runs the test with the named mutant switched on; an empty name switches on none."""
    programs = [program for program in build.programs if program.package.name == test.package]
    matches = [(program, path) for program in programs for path in program.tests if test.matches(path)]
    if len(matches) != 1:
        return Verdict(f"{len(matches)} tests have this name", "\n".join(path for _, path in matches))
    program, path = matches[0]
    status, log = _execute(build, program, path, mutant)
    if status is None:
        return Verdict(f"the test timed out after {TEST_SECONDS} s", log)
    if status == 0 and "\ntest result: ok. 1 passed;" in log:
        return Verdict(GREEN, log)
    if "\ntest result: FAILED. 0 passed; 1 failed;" not in log:
        return Verdict("the test neither passed nor failed", log)
    if not any(_is_in_test(build, program, Path(file), int(line)) for file, line in _PANIC.findall(log)):
        return Verdict("the test failed, but not by an assertion of its own", log)
    return Verdict(RED, log)


def _execute(build: Build, program: Program, path: str, mutant: str) -> tuple[int | None, str]:
    directory = build.tree / program.package.directory
    environment = build.environment | {
        SWITCH: mutant,
        "CARGO_MANIFEST_DIR": str(directory),
        "CARGO_MANIFEST_PATH": str(directory / "Cargo.toml"),
        "CARGO_PKG_NAME": program.package.name,
        "CARGO_PKG_VERSION": program.package.version,
    }
    # A file, because a process that the test leaves behind would keep a pipe open.
    with tempfile.TemporaryFile("w+", errors="replace") as log:
        command = [program.executable, "--color=never", "--exact", path]
        process = subprocess.Popen(
            command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0
        )
        try:
            status = process.wait(TEST_SECONDS)
        except subprocess.TimeoutExpired:
            status = None
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        log.seek(0)
        return status, log.read()


def _is_in_test(build: Build, program: Program, file: Path, line: int) -> bool:
    if program.package.is_test_code(file):
        return True
    if file.is_absolute() or not (build.tree / file).is_file():
        return False
    return line > len(production_part((build.tree / file).read_text()).splitlines())
