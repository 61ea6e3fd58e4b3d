"""The image that replaces those of Apache Kafka, Confluent and Bitnami: the binary, a shell, and their paths."""

import os
from collections.abc import Iterator
from pathlib import Path

from . import image, userland
from .archive import Directory, File, Link, Release

NAME = "laminarmq-kafka"
ROOT = Path(__file__).resolve().parents[2]

# That of Apache's and Confluent's images. Its group is 0, which Bitnami's user 1001 and the users of OpenShift have too.
USER = 1000
HOME = "opt/kafka"

# A minus excludes a package; this one would add Perl.
PACKAGES = """base-files bash coreutils curl debianutils diffutils findutils grep gzip hostname jq libc-bin mawk net-tools netbase
    netcat-openbsd procps sed tar usrmerge- wget""".split()
# What the packages would set up at their installation. As in Confluent's image, sh is bash.
ALTERNATIVES = {"awk": "mawk", "nc": "nc.openbsd", "netcat": "nc.openbsd", "sh": "bash", "which": "which.debianutils"}

# Links to the binary, after `kafka-`. Those without a counterpart fail, and name the command to use.
SCRIPTS = """acls broker-api-versions cluster configs console-consumer console-producer consumer-groups consumer-perf-test
    delete-records dump-log get-offsets log-dirs metadata-quorum producer-perf-test reassign-partitions server-stop storage
    topics transactions""".split()
SCRIPT_DIRECTORIES = ["opt/kafka/bin", "opt/bitnami/kafka/bin", "kafka/bin"]

# The files of packaging/kafka-image, and their paths in the image.
ENTRY_POINTS = {
    "run": [
        "etc/kafka/docker/run",
        "etc/confluent/docker/run",
        "opt/bitnami/scripts/kafka/run.sh",
        "run.sh",
        "usr/bin/start-kafka.sh",
    ],
    "step": [
        "etc/confluent/docker/bash-config",
        "etc/confluent/docker/configure",
        "etc/confluent/docker/ensure",
        "opt/bitnami/scripts/kafka/setup.sh",
    ],
    "launch": ["etc/confluent/docker/launch"],
    "entrypoint": ["opt/bitnami/scripts/kafka/entrypoint.sh", "entrypoint.sh"],
    "kafka-server-start": ["usr/bin/kafka-server-start"],
    "zookeeper-server-start": ["usr/bin/zookeeper-server-start"],
    "redpanda": ["usr/bin/redpanda"],
}
# Start scripts edit the files in it, as the user of the container.
EDITED_DIRECTORY = "etc/confluent/docker"

CONFIG_FILES = [
    "mnt/shared/config/server.properties",
    "opt/kafka/config/server.properties",
    "opt/kafka/config/kraft/server.properties",
    "etc/kafka/kafka.properties",
    "etc/kafka/docker/server.properties",
    "etc/kafka/server.properties",
    "etc/kafka/kraft/server.properties",
    "kafka/config/server.properties",
    "bitnami/kafka/config/server.properties",
    "opt/bitnami/kafka/conf/server.properties",
    "opt/bitnami/kafka/config/server.properties",
]
# Without a volume, the data is in the first.
DATA_DIRECTORIES = [
    "var/lib/kafka/data",
    "bitnami/kafka/data",
    "kafka/data",
    "tmp/kraft-combined-logs",
    "tmp/kafka-logs",
    "var/lib/redpanda/data",
    image.DATA,
]
# Where files commonly put log.dirs.
DATA_PARENTS = ["var/lib/kafka", "bitnami/kafka", "kafka", "data"]

# Containerfile.kafka has the same. There is no volume, which would hide one that is mounted above it, and no health check,
# because init containers use the image too.
SETTINGS = {
    "User": f"{USER}:0",
    "Env": ["PATH=/usr/local/bin:/usr/bin:/usr/sbin:/opt/kafka/bin"],
    "Cmd": ["/etc/kafka/docker/run"],
    "WorkingDir": f"/{HOME}",
    "ExposedPorts": {"9092/tcp": {}},
    "StopSignal": "SIGTERM",
}


def links() -> Iterator[Link]:
    scripts = [f"kafka-{name}" for name in SCRIPTS]
    for name, target in {**ALTERNATIVES, **dict.fromkeys([*scripts, "cub"], "laminarmq")}.items():
        yield Link(f"usr/bin/{name}", target)
    for directory in SCRIPT_DIRECTORIES:
        for name in [*scripts, "kafka-server-start", "zookeeper-server-start"]:
            yield Link(f"{directory}/{name}.sh", f"/usr/bin/{name}")


def files() -> Iterator[File]:
    for name, paths in ENTRY_POINTS.items():
        script = (ROOT / "packaging/kafka-image" / name).read_bytes()
        for path in paths:
            yield File(path, script, 0o775 if os.path.dirname(path) == EDITED_DIRECTORY else 0o755)
    for name, paths in [("config-files", CONFIG_FILES), ("data-directories", DATA_DIRECTORIES)]:
        yield File(f"usr/lib/laminarmq/{name}", "".join(f"/{path}\n" for path in paths).encode())
    for name in ["LICENSE-APACHE", "LICENSE-MIT"]:
        yield File(f"usr/share/doc/laminarmq/{name}", (ROOT / name).read_bytes())
    yield File("etc/passwd", f"root:x:0:0::/root:/bin/bash\nappuser:x:{USER}:0::/{HOME}:/bin/bash\n".encode())
    yield File("etc/group", f"root:x:0:\nappuser:x:{USER}:\n".encode())
    yield File("etc/nsswitch.conf", b"hosts: files dns\n")


def directories() -> Iterator[Directory]:
    for path in [HOME, EDITED_DIRECTORY, *(os.path.dirname(file) for file in CONFIG_FILES)]:
        yield Directory(path, 0o775)
    # A new volume gets the mode of its mount point, and the container may have any user.
    for path in [*DATA_DIRECTORIES, *DATA_PARENTS]:
        yield Directory(path, 0o777, USER)


def oci_archive(release: Release, binary: bytes, roots: bytes) -> bytes:
    debian = userland.members(PACKAGES, release.architecture)
    members: list[Directory | File | Link] = [*debian, *image.common_members(binary, roots), *links(), *files(), *directories()]
    return image.pack(release, NAME, members, {**SETTINGS, "Labels": image.labels(release, NAME)})
