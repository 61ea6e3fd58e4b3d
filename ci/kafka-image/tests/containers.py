"""Runs the unpacked image as a container engine would: with its own files, processes, host name and address.

The tests are the host. They reach a container by its name over a bridge, and on localhost through its published ports.
"""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
import time
from pathlib import Path

from tests.harness import panics

HERE = Path(__file__).parent
ROOT = HERE.parents[2]
ADDRESSES = {name: f"172.18.0.{number}" for number, name in enumerate(["kafka", "kafka-1", "kafka-2", "kafka-3", "init"], 2)}
GATEWAY = "172.18.0.1"
# Seconds; more than Kafka's scripts wait for a broker.
DEADLINE = 120
READY = "Kafka Server started"


def ip(commands, prefix=()):
    subprocess.run([*prefix, "ip", "-batch", "-"], input=commands.replace("; ", "\n"), text=True, check=True)


def until(condition, what):
    deadline = time.monotonic() + DEADLINE
    while not condition():
        assert time.monotonic() < deadline, f"timed out: {what}"
        time.sleep(0.05)


def variables(text):
    """Parses lines of NAME=VALUE."""
    return dict(line.strip().split("=", 1) for line in text.splitlines() if line.strip())


class Engine:
    def __init__(self, image, config, directory):
        self.image, self.config, self.directory = image, config, directory
        self.cleanup = contextlib.ExitStack()

    def new_directory(self):
        return Path(tempfile.mkdtemp(dir=self.directory))

    def spawn(self, command, **options):
        process = self.cleanup.enter_context(subprocess.Popen(command, **options))
        self.cleanup.callback(process.kill)
        return process

    def volume(self, mount_point):
        """A named volume: it begins as a copy of its mount point in the image."""
        volume = self.new_directory() / "volume"
        subprocess.run(["cp", "-a", f"{self.image}{mount_point}", volume], check=True)
        return volume

    def file(self, text):
        path = self.new_directory() / "file"
        path.write_text(text)
        path.chmod(0o755)
        return path

    def run(self, environment="", *, name="kafka", command=None, mounts=None, ports=None, user=None):
        """`mounts` has the source for each path in the container, `ports` the port in the container for each of the host."""
        for published, port in (ports or {}).items():
            forward = [f"TCP4-LISTEN:{published},bind=127.0.0.1,fork,reuseaddr", f"TCP4:{name}:{port}"]
            self.spawn(["socat", *forward], stderr=subprocess.DEVNULL)
        container = Container(self, name, variables(environment), user or self.config["User"])
        container.start(command or self.config["Cmd"], mounts or {})
        return container


class Container:
    def __init__(self, engine, name, environment, user):
        self.engine, self.name, self.user = engine, name, user
        self.log_file = engine.new_directory() / "log"
        home = engine.config["WorkingDir"]
        pairs = [f"{key}={value}" for key, value in {"HOME": home, "HOSTNAME": name, **environment}.items()]
        self.with_environment = ["/usr/bin/env", "-i", "-C", home, *engine.config["Env"], *pairs]

    def start(self, command, mounts):
        unshare = "unshare --net --uts --mount --propagation private --pid --kill-child".split()
        enter = [HERE / "enter", self.engine.image, self.engine.new_directory(), self.name, self.user]
        for target, source in mounts.items():
            enter += [source, target]
        with self.log_file.open("ab") as log:
            words = [*unshare, *enter, "--", *self.with_environment, *command]
            self.process = self.engine.spawn(words, stdin=subprocess.PIPE, stdout=log, stderr=log)
        self.engine.cleanup.callback(lambda: print(f"log of {self.name}:\n{self.log()}"))
        self.engine.cleanup.callback(lambda: panics.check(self.log(), self.name))
        self.wait_for("^mounted")
        self.pid = int(subprocess.check_output(["pgrep", "--parent", str(self.process.pid)]))
        self.engine.cleanup.callback(self.stop, signal.SIGKILL)
        self.root = Path(f"/proc/{self.pid}/root")
        self.connect()
        self.process.stdin.write(b"\n")
        self.process.stdin.close()
        # Until then, `exec` and `copy` would work on the files of the host.
        until(lambda: self.process.poll() is not None or os.path.exists(self.root / "usr/lib/laminarmq/config-files"), "chroot")

    def connect(self):
        # The namespace of an earlier container with this address may outlive its processes.
        subprocess.run(["ip", "link", "delete", self.name], stderr=subprocess.DEVNULL)
        ip(f"link add {self.name} up master hub type veth peer name eth0 netns {self.pid}; neighbour flush dev hub")
        inside = ["nsenter", f"--target={self.pid}", "--net"]
        ip(f"link set lo up; address add {ADDRESSES[self.name]}/24 dev eth0; link set eth0 up", inside)
        # By the gateway, the broker tells the host from other containers.
        ip(f"route add default via {GATEWAY}", inside)

    def log(self):
        return self.log_file.read_text()

    def wait_for(self, pattern=READY):
        until(lambda: self.process.poll() is not None or re.search(pattern, self.log()), pattern)
        assert re.search(pattern, self.log()), f"{self.name} exited with {self.process.returncode}"

    def exec(self, script):
        user, group = self.user.split(":")
        enter = ["nsenter", f"--target={self.pid}", "--net", "--uts", "--mount", "--pid", "--root", "-S", user, "-G", group]
        command = [*enter, *self.with_environment, "/bin/sh", "-c", script]
        return subprocess.run(command, input="", capture_output=True, text=True, timeout=DEADLINE)

    def output(self, script):
        result = self.exec(script)
        assert result.returncode == 0, result
        return result.stdout

    def wait_until_healthy(self, check):
        until(lambda: self.process.poll() is not None or self.exec(check).returncode == 0, check)
        assert self.process.poll() is None, f"{self.name} exited with {self.process.returncode}"

    def copy(self, text, path, mode):
        """As with `docker cp`, the file belongs to root."""
        partial = Path(f"{self.root}{path}.partial")
        partial.write_text(text)
        partial.chmod(mode)
        partial.rename(f"{self.root}{path}")

    def exit_code(self):
        return self.process.wait(DEADLINE)

    def stop(self, number=signal.SIGTERM):
        if self.process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)
        return self.exit_code()
