"""No test passes over a panic, or as an upgrade without the previous release."""

import os
import subprocess
import sys

import pytest

from tests.harness import panics
from tests.harness.clusters import cluster
from tests.harness.disks import fill, small_disk
from tests.harness.nodes import Node, supervised
from tests.harness.programs import BINARY, ROOT
from tests.harness.waiting import eventually

TEXT = "thread 'io' panicked at a.rs:1:1:"
JSON = '{"level":"ERROR","message":"a panic: no"}'


def panicking_binary(directory, line):
    """It logs the line, and goes on as the real binary."""
    (directory / "line").write_text(f"{line}\n")
    binary = directory / "panicking"
    binary.write_text(f'#!/bin/sh\ncat "{directory}/line" >&2\nexec "{BINARY}" "$@"\n')
    binary.chmod(0o755)
    return binary


@pytest.mark.parametrize("line", [TEXT, JSON], ids=["text", "json"])
def test_a_node_that_logs_a_panic_fails_although_its_log_is_deleted(tmp_path, line):
    with pytest.raises(panics.Panicked) as failure, cluster(tmp_path, binary=panicking_binary(tmp_path, line)) as [node]:
        node.log_file.unlink()
    assert line in str(failure.value)


def test_a_full_disk_does_not_hide_a_panic(tmp_path):
    with small_disk(tmp_path / "disk") as disk:
        node = Node(disk / "node", binary=panicking_binary(tmp_path, TEXT))
        fill(disk)
        with pytest.raises(panics.Panicked), supervised(node):
            eventually("the line", node.start().log)


def test_a_line_that_is_written_in_two_parts_is_found_once(tmp_path):
    log = tmp_path / "log"
    with panics.start(["sh", "-c", "printf pani; read _; echo cked"], log, stdin=subprocess.PIPE) as process:
        eventually("the first part", log.read_text)
        panics.check_logs()
        process.communicate(b"\n")
    with pytest.raises(panics.Panicked):
        panics.check_logs()
    panics.check_logs()


@pytest.mark.parametrize("variables", [{}, {"OLD_BIN": BINARY}], ids=["missing", "this-version"])
def test_an_upgrade_needs_the_previous_release(variables):
    inherited = {name: value for name, value in os.environ.items() if name != "OLD_BIN"}
    command = [sys.executable, "-B", "-c", "from tests.harness import releases; releases.old_binary()"]
    result = subprocess.run(command, cwd=ROOT, env=inherited | variables, capture_output=True, text=True)
    assert result.returncode == 1 and "ci/drills/build-release" in result.stderr
