"""The nodes of bench/tiering, each on a small disk, with an encrypted backup behind the proxy."""

import contextlib
import json
import secrets
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from object_stores import reserved_port
from partition_client import PartitionClient
from processes import BINARY, Failed, eventually

from tests.harness import panics

TIERED = ["-c", "remote.storage.enable=true", "-c", "retention=forever"]
# All but the last second leaves the disk.
EVICTED = [*TIERED, "-c", "local.retention.ms=1000"]


@contextlib.contextmanager
def small_disk(directory: Path, mib: int) -> Iterator[Path]:
    """ext4 on a loop device, so that syncs reach the disk. Its mount namespace ends with this program."""
    image = directory / "disk.img"
    (directory / "disk").mkdir(parents=True)
    with image.open("wb") as file:
        file.truncate(mib << 20)
    subprocess.run(["mkfs.ext4", "-q", "-m", "0", "-T", "default", image], check=True)
    command = ["unshare", "--mount", "sh", "-c", 'mount -o loop "$0" "$1" && echo && exec cat', str(image), f"{directory}/disk"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        if not (holder.stdout and holder.stdout.readline()):
            raise Failed("cannot mount a loop device; this needs root")
        yield Path(f"/proc/{holder.pid}/root{directory}/disk")


def report_of(*words: object) -> dict[str, Any]:
    """Runs a command of laminarmq, however long it takes."""
    done = subprocess.run([BINARY, *map(str, words), "--json"], capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failed(f"laminarmq {' '.join(map(str, words))} has failed: {(done.stdout + done.stderr)[-1000:]}")
    return dict(json.loads(done.stdout.splitlines()[-1]))


class Node:
    def __init__(self, directory: Path, disk: Path, flags: list[str]) -> None:
        self.data = disk / "data"
        self.log = directory / "log"
        self.holders = [reserved_port() for _ in range(3)]
        self.kafka, self.http, self.peer = (f"127.0.0.1:{holder.getsockname()[1]}" for holder in self.holders)
        self.flags = ["--listen", self.kafka, "--http", self.http, *flags]
        self.process: subprocess.Popen[str] | None = None

    def start(self, memory: str = "256MiB") -> None:
        command = [BINARY, "serve", "--data-dir", str(self.data), "--memory", memory, *self.flags]
        self.process = panics.start(command, self.log, stdout=subprocess.PIPE, text=True)
        if not any(line.startswith("ready ") for line in self.process.stdout or []):
            raise Failed(f"a node did not start: {self.log.read_text()[-1000:]}")

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.communicate()
            self.process = None
            panics.check_logs()

    def memory_mib(self, field: str) -> float:
        assert self.process
        return int(Path(f"/proc/{self.process.pid}/status").read_text().split(f"{field}:")[1].split()[0]) / 1024


class Site:
    def __init__(self, stack: contextlib.ExitStack, parent: Path, disk_mib: int, flags: list[str]) -> None:
        self.stack = stack
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=parent)))
        self.disk_mib = disk_mib
        self.prefix = secrets.token_hex(8)
        (self.directory / "key").write_text(secrets.token_hex(32))
        self.store = [f"s3://bucket/{self.prefix}", "--backup-key-file", f"{self.directory}/key"]
        self.flags = ["--backup", *self.store, *flags]
        self.nodes: list[Node] = []
        self.add_node().start()
        eventually(lambda: self.ask("backup now"))

    def add_node(self) -> Node:
        """The node joins the first one when it is started."""
        directory = Path(tempfile.mkdtemp(dir=self.directory))
        node = Node(directory, self.stack.enter_context(small_disk(directory, self.disk_mib)), self.flags)
        node.flags += self.cluster_flags(node)
        self.stack.callback(node.kill)
        self.nodes.append(node)
        return node

    def cluster_flags(self, node: Node) -> list[str]:
        return ["--cluster-listen", node.peer, *(["--join", self.nodes[0].peer] if self.nodes else [])]

    @property
    def brokers(self) -> str:
        return ",".join(node.kafka for node in self.nodes)

    def ask(self, words: str, *more: str) -> dict[str, Any]:
        return report_of(*words.split(), *more, "-b", self.brokers)

    def health_text(self) -> str:
        """Also if the cluster is not healthy."""
        command = [BINARY, "cluster", "health", "-b", self.brokers]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout

    def partitions(self, topic: str) -> list[dict[str, Any]]:
        return list(self.ask(f"topic describe {topic}")["partitions"])

    def client(self, topic: str) -> PartitionClient:
        return PartitionClient(self.nodes[0].kafka, topic)

    def restart(self, memory: str = "256MiB") -> None:
        """Empties the caches of the only node."""
        [node] = self.nodes
        node.kill()
        node.start(memory)
        eventually(lambda: self.ask("cluster health"))

    def destroy(self) -> None:
        while self.nodes:
            node = self.nodes.pop()
            node.kill()
            shutil.rmtree(node.data)


class SingleNodeSite(Site):
    """Its node keeps no memory for other nodes, and so allows more clients."""

    def cluster_flags(self, node: Node) -> list[str]:
        return []
