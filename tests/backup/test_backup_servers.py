"""Backups to real S3 servers: SeaweedFS and MinIO."""

import os
import subprocess

import pytest
from object_stores import minio_with_object_lock, seaweedfs, seaweedfs_with_versioning

from tests.harness.backups import Backup, restored, use_s3
from tests.harness.clusters import cluster, known_to_all
from tests.harness.programs import BINARY, ROOT
from tests.harness.records import values
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long


@pytest.fixture(scope="module", params=[seaweedfs, seaweedfs_with_versioning, minio_with_object_lock])
def port(request, tmp_path_factory):
    with request.param(tmp_path_factory.mktemp("server")) as port:
        yield port


def test_the_drill_passes(monkeypatch, port):
    use_s3(monkeypatch, port)
    command = [ROOT / "ci/drills/run", "backup", "--store", "s3://bucket/drill"]
    subprocess.run(command, env={**os.environ, "LAMINARMQ_BIN": BINARY}, check=True, timeout=900)


def test_three_nodes_are_restored_as_one_after_an_expiry(tmp_path, monkeypatch, port):
    use_s3(monkeypatch, port)
    backup = Backup(tmp_path, encrypted=True, url="s3://bucket/site a")
    backup.run("backup", "check")
    written = [f"{number}:" + "v" * 500_000 for number in range(40)]
    with cluster(tmp_path, 3, [*backup.flags("1s"), "--backup-retention", "4s", "--memory", "256MiB"]) as nodes:
        path = nodes[0].create("t", 3)
        known_to_all(nodes, "t")
        for value in written:
            nodes[0].append(path, [{"value": value}])
        eventually("the expiry", lambda: any("expired restore points" in it.log() for it in nodes))
        nodes[1].run("backup", "now")
    with restored(backup, tmp_path, is_awaited=False) as ([node], _):
        assert sorted(values(node.read(path, offset="start"))) == sorted(written)

    assert "does not exist" in Backup(tmp_path / "other", url="s3://missing").run("backup", "list", status=1).stderr
    use_s3(monkeypatch, port, secret="wrong")
    assert "credentials" in backup.run("backup", "list", status=1).stderr
