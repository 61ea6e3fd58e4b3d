"""Real S3 servers on loopback, each with a bucket named `bucket`. Their programs must be in PATH, or ci/conda installs them."""

import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

CONDA = Path(__file__).parents[2] / "ci/conda"
USER, SECRET = "test", "testsecret"
START_SECONDS = 120
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
OBJECT_LOCK = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


def program(name: str, package: str) -> str:
    if found := shutil.which(name):
        return found
    return f"{subprocess.check_output([CONDA, package, package], text=True).strip()}/bin/{name}"


def reserved_port() -> socket.socket:
    """The socket keeps others from getting the port before its server listens."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder


def request(port: int, method: str, path: str, *flags: str) -> str:
    login = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{USER}:{SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    command = ["curl", "-sf", "--noproxy", "*", *login, *flags, "-X", method, f"127.0.0.1:{port}/{path}"]
    return subprocess.check_output(command, text=True)


def create_bucket(port: int, *flags: str) -> None:
    """Waits until the server has started."""
    deadline = time.monotonic() + START_SECONDS
    while True:
        try:
            request(port, "PUT", "bucket", *flags)
            return
        except subprocess.CalledProcessError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.1)


def object_sizes(port: int, prefix: str) -> dict[str, int]:
    """The first thousand objects of a prefix without a slash."""
    listed = request(port, "GET", f"bucket?list-type=2&prefix={prefix}")
    return {key: int(size) for key, size in re.findall(r"<Key>(.*?)</Key>.*?<Size>(\d+)</Size>", listed)}


def use(port: int) -> None:
    """Points all later processes at a server on loopback, whatever the environment had."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(AWS_ENDPOINT_URL=f"http://127.0.0.1:{port}", AWS_ACCESS_KEY_ID=USER, AWS_SECRET_ACCESS_KEY=SECRET)


@contextlib.contextmanager
def running(home: Path, command: list[str], variables: dict[str, str]) -> Iterator[None]:
    variables = {"HOME": str(home), "TMPDIR": str(home), **variables}
    with open(home / "log", "w") as log, subprocess.Popen(command, cwd=home, env=variables, stdout=log, stderr=log) as server:
        try:
            yield
        finally:
            server.kill()


@contextlib.contextmanager
def seaweedfs(home: Path) -> Iterator[int]:
    user = {"name": USER, "actions": ["Admin"], "credentials": [{"accessKey": USER, "secretKey": SECRET}]}
    (home / "users.json").write_text(json.dumps({"identities": [user]}))
    roles = ("s3", "master", "volume", "filer")
    holders = {f"{role}.{kind}": reserved_port() for role in roles for kind in ("port", "port.grpc")}
    flags = {name: holder.getsockname()[1] for name, holder in holders.items()}
    flags |= {"dir": home, "ip": "127.0.0.1", "ip.bind": "127.0.0.1", "master.telemetry": "false"}
    flags |= {"master.volumeSizeLimitMB": 1024, "volume.max": 256}
    flags |= {"s3": "true", "s3.config": home / "users.json", "s3.iam": "false", "s3.port.iceberg": 0}
    flags |= {f"{role}.localSocket": home / f"{role}.sock" for role in ("s3", "filer")}
    command = [program("weed", "seaweedfs"), "server", *(f"-{name}={value}" for name, value in flags.items())]
    with running(home, command, {"AWS_EC2_METADATA_DISABLED": "true"}):
        create_bucket(flags["s3.port"])
        yield flags["s3.port"]


@contextlib.contextmanager
def seaweedfs_with_versioning(home: Path) -> Iterator[int]:
    with seaweedfs(home) as port:
        request(port, "PUT", "bucket?versioning=", "-d", VERSIONING)
        yield port


@contextlib.contextmanager
def minio_with_object_lock(home: Path) -> Iterator[int]:
    with reserved_port() as holder:
        port = holder.getsockname()[1]
    command = [program("minio", "minio-server"), "server", "--quiet", "--address", f"127.0.0.1:{port}", f"{home}/data"]
    variables = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": SECRET}
    with running(home, command, variables | dict.fromkeys(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"], "off")):
        create_bucket(port, "-H", "x-amz-bucket-object-lock-enabled: true")
        request(port, "PUT", "bucket?object-lock=", "-d", OBJECT_LOCK)
        yield port
