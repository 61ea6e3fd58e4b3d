"""Fails a check if the product has panicked.

A panic while a connection is served closes only that connection, and a client that retries hides it. So each launcher of brokers,
also in `ci/` and `bench/`, starts them with `start` and ends with `check_logs`. This module needs only the standard library.
"""

import os
import re
import subprocess
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, BinaryIO

# How a log reports a panic, as text and as JSON, with the lines after it. `panics.rs` of the test kit has the same marks.
REPORT = re.compile(r"^.*(?:panicked|a panic: ).*(?:\n.*){0,40}", re.MULTILINE)


class Panicked(AssertionError):
    """A process has logged a panic."""


@dataclass
class Log:
    process: subprocess.Popen[Any]
    # It stays open, so that a test can delete or replace the file.
    file: BinaryIO
    incomplete_line: bytes = b""

    def read_lines(self, has_ended: bool) -> str:
        """Returns each line once."""
        text = self.incomplete_line + self.file.read()
        end = len(text) if has_ended else text.rfind(b"\n") + 1
        self.incomplete_line = text[end:]
        return text[:end].decode(errors="replace")


_logs: list[Log] = []
_lock = threading.Lock()


def check(output: str, source: object) -> None:
    """Raises `Panicked` if this output reports a panic."""
    if report := _report(output, source):
        raise Panicked(report)


def start(command: Sequence[str | os.PathLike[str]], log: str | os.PathLike[str], **options: Any) -> subprocess.Popen[Any]:
    """Starts a process that appends its stderr to `log`, and its stdout unless the options of `Popen` have another."""
    with open(log, "ab") as output:
        reader = open(log, "rb")
        reader.seek(0, os.SEEK_END)
        process = subprocess.Popen(command, stderr=output, stdout=options.pop("stdout", output), **options)
    with _lock:
        _logs.append(Log(process, reader))
    return process


def check_logs() -> None:
    """Raises `Panicked` if a process of `start` has logged a panic since the last call."""
    reports = []
    with _lock:
        for log in list(_logs):
            has_ended = log.process.poll() is not None
            reports.append(_report(log.read_lines(has_ended), log.file.name))
            if has_ended:
                log.file.close()
                _logs.remove(log)
    if report := next(filter(None, reports), None):
        raise Panicked(report)


def _report(output: str, source: object) -> str | None:
    found = REPORT.search(output)
    return f"{source} has a panic:\n{found[0]}" if found else None
