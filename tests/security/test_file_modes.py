"""Other users of the machine find no record in a data directory or a backup. The modes decide, so no second user is needed."""

import os
import shlex
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.harness.backups import Backup, recover
from tests.harness.clusters import cluster
from tests.harness.marks import slow
from tests.harness.nodes import Node
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

RECORD = "card-number-4711"
OTHER_USER = 65534


@pytest.fixture
def umask(request: pytest.FixtureRequest) -> Iterator[int]:
    wanted = getattr(request, "param", 0)
    before = os.umask(wanted)
    yield wanted
    os.umask(before)


def open_files(path: Path) -> list[Path]:
    """The files that others can read or write, also by a known name in a directory that they cannot list."""
    try:
        mode = path.stat().st_mode
        if stat.S_ISDIR(mode):
            return [file for entry in path.iterdir() for file in open_files(entry)] if mode & stat.S_IXOTH else []
    except FileNotFoundError:
        return []
    return [path] if mode & (stat.S_IROTH | stat.S_IWOTH) else []


def has_record(top: Path) -> bool:
    return any(RECORD.encode() in path.read_bytes() for path in top.rglob("*") if path.is_file())


def write(node: Node, topic: str) -> None:
    """Small appends to several partitions pass through the journal."""
    node.append(node.create(topic, 3), [{"partition": number, "value": RECORD} for number in range(3)])
    node.run("backup", "now")


def open_to_all(top: Path) -> None:
    for path in [top, *top.rglob("*")]:
        path.chmod(0o2775 if path.is_dir() else 0o664)


def test_new_directories_are_closed_and_a_start_closes_open_ones(tmp_path: Path, umask: int) -> None:
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        data = node.directory / "data"
        write(node, "first")
        assert open_files(data) == open_files(backup.directory) == []
        node.stop()
        assert (data / "topics").stat().st_mode & 0o777 == 0o770 & ~umask
        recover(backup, tmp_path / "new", "--yes")
        for top in [data, backup.directory, tmp_path / "new"]:
            assert has_record(top)
            assert open_files(top) == []

        (backup.directory / "notes.txt").write_text("This file is not part of the backup.")
        open_to_all(data)
        open_to_all(backup.directory)
        group_mode = (data / "topics").stat().st_mode & ~stat.S_IRWXO
        node.start().ready()
        assert open_files(data) == []
        assert (data / "topics").stat().st_mode == group_mode
        eventually("a closed backup", lambda: open_files(backup.directory) == [backup.directory / "notes.txt"])


@pytest.mark.parametrize("umask", [0o022, slow(0o077)], indirect=True)
@pytest.mark.usefixtures("umask")
def test_only_the_authority_is_public_in_a_directory_that_is_secured_later(tmp_path: Path) -> None:
    with cluster(tmp_path) as [node]:
        data = node.directory / "data"
        node.stop()
        node.start("--secure")
        eventually("the end of the start", (data / "security/running.json").exists)
        assert open_files(data) == [data / "security/ca.pem"]
        node.stop()
        open_to_all(data)
        (data / "security/running.json").unlink(missing_ok=True)
        node.start("--secure")
        eventually("the end of the start", (data / "security/running.json").exists)
        assert open_files(data) == [data / "security/ca.pem"]


@pytest.mark.long
@pytest.mark.usefixtures("umask")
def test_the_content_of_mount_points_of_another_user_is_closed(tmp_path: Path) -> None:
    """It needs root. Without CAP_FOWNER, root can change the modes of only its own files."""
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        data = node.directory / "data"
        write(node, "first")
        node.stop()
        open_to_all(data)
        open_to_all(backup.directory)
        for mount_point in [data, data / "topics", backup.directory]:
            os.chown(mount_point, OTHER_USER, OTHER_USER)
        node.binary = tmp_path / "restricted"
        node.binary.write_text(f'#!/bin/sh\nexec setpriv --bounding-set -fowner {shlex.quote(BINARY)} "$@"\n')
        node.binary.chmod(0o700)
        write(node.start().ready(), "second")
        assert (data / "topics").stat().st_mode & stat.S_IXOTH
        assert open_files(data) == open_files(backup.directory) == []
