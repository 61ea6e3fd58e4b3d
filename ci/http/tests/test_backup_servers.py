"""Backups to real S3 servers: SeaweedFS and MinIO. Their programs must be in PATH, or ci/conda installs them."""

import contextlib
import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from backups import Backup, use_s3
from brokers import BINARY, Node, cluster, eventually, known_to_all, reserved_port, values

pytestmark = pytest.mark.long

CI = Path(__file__).parents[2]
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
OBJECT_LOCK = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


def program(name, package):
    if found := shutil.which(name):
        return found
    return Path(subprocess.check_output([CI / "conda", package, package], text=True).strip(), "bin", name)


def put(port, path, *flags):
    login = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "test:testsecret"]
    login += ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    command = ["curl", "-sf", "--noproxy", "*", *login, *flags, "-X", "PUT", f"127.0.0.1:{port}/{path}"]
    return subprocess.run(command).returncode == 0


@contextlib.contextmanager
def running(home, command, variables):
    variables = {"HOME": home, "TMPDIR": home, **variables}
    with open(home / "log", "w") as log, subprocess.Popen(command, cwd=home, env=variables, stdout=log, stderr=log) as server:
        try:
            yield
        finally:
            server.kill()


@contextlib.contextmanager
def seaweedfs(home):
    user = {"name": "test", "actions": ["Admin"], "credentials": [{"accessKey": "test", "secretKey": "testsecret"}]}
    (home / "users.json").write_text(json.dumps({"identities": [user]}))
    roles = ("s3", "master", "volume", "filer")
    holders = {f"{role}.{kind}": reserved_port() for role in roles for kind in ("port", "port.grpc")}
    flags = {name: holder.getsockname()[1] for name, holder in holders.items()}
    flags |= {"dir": home, "ip": "127.0.0.1", "ip.bind": "127.0.0.1", "master.telemetry": "false", "master.volumeSizeLimitMB": 64}
    flags |= {"s3": "true", "s3.config": home / "users.json", "s3.iam": "false", "s3.port.iceberg": 0, "volume.max": 64}
    flags |= {f"{role}.localSocket": home / f"{role}.sock" for role in ("s3", "filer")}
    command = [program("weed", "seaweedfs"), "server", *(f"-{name}={value}" for name, value in flags.items())]
    with running(home, command, {"AWS_EC2_METADATA_DISABLED": "true"}):
        eventually("the bucket", lambda: put(flags["s3.port"], "bucket"), seconds=120)
        yield flags["s3.port"]


@contextlib.contextmanager
def seaweedfs_with_versioning(home):
    with seaweedfs(home) as port:
        assert put(port, "bucket?versioning=", "-d", VERSIONING)
        yield port


@contextlib.contextmanager
def minio_with_object_lock(home):
    with reserved_port() as holder:
        port = holder.getsockname()[1]
    command = [program("minio", "minio-server"), "server", "--quiet", "--address", f"127.0.0.1:{port}", home / "data"]
    variables = {"MINIO_ROOT_USER": "test", "MINIO_ROOT_PASSWORD": "testsecret"}
    with running(home, command, variables | dict.fromkeys(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"], "off")):
        eventually("the bucket", lambda: put(port, "bucket", "-H", "x-amz-bucket-object-lock-enabled: true"), seconds=120)
        assert put(port, "bucket?object-lock=", "-d", OBJECT_LOCK)
        yield port


@pytest.fixture(scope="module", params=[seaweedfs, seaweedfs_with_versioning, minio_with_object_lock])
def port(request, tmp_path_factory):
    with request.param(tmp_path_factory.mktemp("server")) as port:
        yield port


def test_the_drill_passes(monkeypatch, port):
    use_s3(monkeypatch, port)
    command = [CI / "drills/run", "backup", "--store", "s3://bucket/drill"]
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
        eventually("the expiry", lambda: any("expired restore points" in (it.directory / "log").read_text() for it in nodes))
        nodes[1].run("backup", "now")
    restored = Node(tmp_path / "restored", [])
    backup.run("cluster", "recover", "--data-dir", restored.directory / "data", "--yes")
    try:
        assert sorted(values(restored.start().ready().read(path, offset="start"))) == sorted(written)
    finally:
        restored.kill()

    assert "does not exist" in Backup(tmp_path / "other", url="s3://missing").run("backup", "list", status=1).stderr
    use_s3(monkeypatch, port, secret="wrong")
    assert "credentials" in backup.run("backup", "list", status=1).stderr
