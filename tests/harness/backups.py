"""What the tests of backups share."""

import contextlib
import json
import os
import secrets
import shutil
import subprocess

from tests.harness.clusters import cluster
from tests.harness.programs import BINARY


class Backup:
    """A store, and the flags that name it. Unless a test sets an interval, only starts, deletions and requests make points."""

    def __init__(self, directory, encrypted=False, url=None):
        self.directory = directory / "backup"
        self.directory.mkdir(parents=True)
        self.url = url or f"file://{self.directory}"
        self.key_file = directory / "backup.key"
        self.key_file.write_text(secrets.token_hex(32))
        self.key_flags = ["--backup-key-file", str(self.key_file)] if encrypted else []

    def flags(self, interval="1h"):
        return ["--backup", self.url, "--backup-interval", interval, *self.key_flags]

    def run(self, *words, status=0):
        """Runs a command that needs only the store and its key."""
        command = [BINARY, *map(str, words), "--from", self.url, *self.key_flags]
        variables = {**os.environ, "XDG_CONFIG_HOME": str(self.directory.parent)}
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=variables, timeout=120)
        assert result.returncode == status, result
        return result

    def objects(self, folder):
        """The files of all histories in `points` or `data`, the oldest first."""
        return sorted(path for path in self.directory.glob(f"*/{folder}/*") if "#" not in path.name)


def recover(backup, new, *flags, status=0):
    return backup.run("cluster", "recover", "--data-dir", new, *flags, status=status)


@contextlib.contextmanager
def restored(backup, directory, *flags, size=1, settings=(), is_awaited=True):
    """Yields the running nodes, and the first partition of each topic in the report."""

    def move_directories(nodes):
        by_id = {new["node"]: new["data_dir"] for new in report["directories"]}
        for node, node_id in zip(nodes, sorted(by_id), strict=True):
            shutil.move(by_id[node_id], node.directory / "data")

    ids = ["--nodes", ",".join(str(number + 1) for number in range(size))] if size > 1 else []
    report = json.loads(recover(backup, directory / "new", "--yes", "--json", *ids, *flags).stdout)
    assert not (directory / "new/recovery.download").exists()
    if size > 1:
        settings = [*settings, "--cluster-id", report["cluster_id"]]
    with cluster(directory / "restored", size, settings, prepare=move_directories, is_awaited=is_awaited) as nodes:
        yield nodes, {entry["topic"]: entry for entry in report["partitions"] if entry["partition"] == 0}


def use_s3(monkeypatch, port, key="test", secret="testsecret"):
    """Points all later processes at a server on loopback, whatever the environment had."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{port}")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", secret)


def write_point(node):
    written = node.call("POST", "backup/points")
    while not written["point"]:
        written = node.call("POST", "backup/points", ticket=written["ticket"])
    return written["point"]
