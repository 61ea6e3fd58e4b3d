"""Runs the binary as a container engine would run the image: as its user, with a read-only root, volumes and its own address."""

import contextlib
import itertools
import os
import re
import shlex
import subprocess
from pathlib import Path

from tools import DEADLINE_SECONDS, PACKAGING, Failed, run

from tests.harness import panics

BINARY = os.environ["LAMINARMQ_BIN"]
USER = 65532
DATA = "/var/lib/laminarmq"
IMAGE_VARIABLES = dict(re.findall(r"(LAMINARMQ_\w+)=(\S+)", (PACKAGING / "Containerfile").read_text()))
# None for a static binary.
LIBRARIES = re.findall(r"(/\S+) \(", subprocess.run(["ldd", BINARY], capture_output=True, text=True).stdout)
# Without its cache, the loader misses the libraries of a compiler that is installed outside of /usr/lib.
LOADER_CACHE = "/etc/ld.so.cache"
HOST_NUMBERS = itertools.count(2)


def create_network():
    assert os.getpid() == 1, "run these tests with ci/deploy/run, which gives them their own namespaces"
    # `ip netns` keeps its names there.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "-batch", "-", input="link set lo up\nlink add hub up address 02:00:00:00:00:01 type bridge\n")
    run("ip", "address", "add", "10.60.0.1/24", "dev", "hub")


def volume(path, group=USER):
    """Like a new file system of a pod with this fsGroup."""
    if not path.exists():
        for directory in (path, path / "lost+found"):
            directory.mkdir()
            os.chown(directory, 0, group)
            directory.chmod(0o2775)
    return path


class Container:
    def __init__(self, directory, variables, mounts):
        """`mounts` has the source and "ro" or "rw" for each path."""
        number = next(HOST_NUMBERS)
        self.name = f"host{number}"
        self.address = f"10.60.0.{number}"
        self.root = directory / self.name
        self.log = directory / f"{self.name}.log"
        self.variables = {"PATH": os.environ["PATH"], "HOME": DATA} | IMAGE_VARIABLES | variables
        shared = {path: (path, "ro") for path in [*LIBRARIES, LOADER_CACHE, "/proc"]}
        self.mounts = shared | {"/usr/bin/laminarmq": (BINARY, "ro")} | mounts
        self.process = None
        self.create_root()
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self.name, "up", "master", "hub", "type", "veth", "peer", "eth0", "netns", self.name)
        setup = f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n"
        run("ip", "-netns", self.name, "-batch", "-", input=setup)

    def create_root(self):
        (self.root / "etc").mkdir(parents=True)
        (self.root / "etc/nsswitch.conf").write_text("hosts: files\n")
        for path, (source, _) in self.mounts.items():
            target = self.root / path.lstrip("/")
            target.parent.mkdir(parents=True, exist_ok=True)
            if Path(source).is_dir():
                target.mkdir()
            else:
                target.touch()
        # The image has its working directory also without a volume.
        (self.root / DATA.lstrip("/")).mkdir(parents=True, exist_ok=True)

    def set_hosts(self, addresses):
        text = "".join(f"{address} {name}\n" for name, address in ({"localhost": "127.0.0.1"} | addresses).items())
        draft = self.root / "etc/hosts.new"
        draft.write_text(text)
        draft.replace(self.root / "etc/hosts")

    def command(self, arguments):
        """`ip netns exec` makes a mount namespace, so the mounts end with the process."""
        steps = [
            ["mount", "-o", f"bind,{mode}", str(source), f"{self.root}{path}"] for path, (source, mode) in self.mounts.items()
        ]
        enter = ["unshare", f"--root={self.root}", f"--wd={DATA}", f"--setuid={USER}", f"--setgid={USER}"]
        steps.append(["exec", *enter, "/usr/bin/laminarmq", *arguments])
        return ["ip", "netns", "exec", self.name, "sh", "-ec", "\n".join(map(shlex.join, steps))]

    def start(self, arguments):
        self.process = panics.start(self.command(arguments), self.log, env=self.variables)

    def execute(self, *arguments, input=""):
        return run(*self.command(arguments), env=self.variables, input=input)

    def produce(self, topic, value, *flags):
        self.execute("produce", topic, *flags, input=f"{value}\n")

    def values(self, topic, *flags):
        return sorted(self.execute("consume", topic, "-o", "start", "-e", *flags).split())

    def fetch(self, url, *flags):
        """Sends the request to this container, whichever host the URL names."""
        return run("curl", "-sS", "--fail-with-body", "--max-time", "60", "--connect-to", f"::{self.address}:", *flags, url)

    def trust(self):
        """The flags with which `fetch` trusts the cluster's authority."""
        authority = self.root.with_suffix(".pem")
        authority.write_text(self.execute("cluster", "ca"))
        return ["--cacert", authority]

    def responds(self, port, path):
        with contextlib.suppress(Failed):
            self.fetch(f"http://{self.address}:{port}{path}")
            return True
        return False

    def stop(self):
        self.process.terminate()
        self.process.wait(DEADLINE_SECONDS)

    def remove(self):
        """Also prints the end of the log, which pytest shows after a failure."""
        self.process.kill()
        self.process.wait()
        run("ip", "netns", "delete", self.name)
        print(self.log, *self.log.read_text().splitlines()[-8:], sep="\n")
        panics.check_logs()
