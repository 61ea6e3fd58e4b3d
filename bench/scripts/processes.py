"""Starts, watches and stops the programs of a benchmark. They listen on the loopback interface only."""
import contextlib
import glob
import itertools
import json
import os
import resource
import socket
import subprocess
import sys
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(ROOT)
from tests.harness import panics

TARGET = os.path.abspath(os.environ.get("CARGO_TARGET_DIR", f"{ROOT}/target"))
BINARY = os.path.abspath(os.environ.get("LAMINARMQ_BIN", f"{TARGET}/release/laminarmq"))
# Seconds that any step may take.
WAIT = 180
# Below the ports of outgoing connections, which could otherwise take one before its server starts.
PORTS = itertools.cycle(range(21_000, 30_000))


class Failed(Exception):
    """A program failed, or returned other records than it had acknowledged."""


def prepare():
    """Builds the broker, unless LAMINARMQ_BIN names it."""
    if "LAMINARMQ_BIN" not in os.environ:
        subprocess.run(["cargo", "build", "--release", "--locked"], cwd=ROOT, check=True)
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def free_address():
    for port in itertools.islice(PORTS, 9000):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
                return f"127.0.0.1:{port}"
            except OSError:
                continue
    raise Failed("no free port")


def run(*command):
    """Runs a program to its end, and returns its output."""
    command = list(map(str, command))
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT, check=False)
    if done.returncode:
        raise Failed(f"{' '.join(command)} exited with {done.returncode}: {(done.stdout + done.stderr)[-1000:]}")
    return done.stdout


def eventually(attempt):
    """Repeats `attempt` until it does not fail."""
    deadline = time.monotonic() + WAIT
    while True:
        try:
            return attempt()
        except Failed:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.1)


class Servers:
    """The processes of one system, with their files in one directory."""

    def __init__(self, directory):
        os.makedirs(directory)
        self.directory, self.processes = directory, []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def spawn(self, *command, stdout=None):
        process = panics.start(list(map(str, command)), f"{self.directory}/log", stdin=subprocess.DEVNULL, text=True,
                               cwd=self.directory, **({"stdout": stdout} if stdout else {}))
        self.processes.append(process)
        return process

    def ready(self, process):
        """Waits for the line `ready NAME=ADDRESS`, and returns the address."""
        for line in process.stdout:
            if line.startswith("ready "):
                return line.split()[1].split("=")[1]
        with open(f"{self.directory}/log", encoding="utf-8", errors="replace") as log:
            raise Failed(f"{process.args[0]} did not start: {log.read()[-1000:]}")

    def kill(self):
        for process in self.processes:
            process.kill()
        while self.processes:
            self.processes.pop().communicate()
        panics.check_logs()

    def cpu_seconds(self):
        # The ids that clock_getcpuclockid(3) returns on Linux.
        return sum(time.clock_gettime(~process.pid << 3 | 2) for process in self.processes)

    def context_switches(self) -> dict[str, int]:
        """The voluntary and involuntary ones of each thread. Linux shows no sum for a process that is still running."""
        counts = {}
        for process in self.processes:
            for path in glob.glob(f"/proc/{process.pid}/task/*/status"):
                with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(path, "rb") as status:
                    counts[path] = sum(int(line.split()[1]) for line in status if b"ctxt_switches:" in line)
        return counts

    def context_switches_since(self, earlier: dict[str, int]) -> int:
        """Without those of threads that have ended meanwhile."""
        return sum(count - earlier.get(thread, 0) for thread, count in self.context_switches().items())

    def memory_mib(self):
        """The highest resident memory of each process, added up."""
        total = 0
        for process in self.processes:
            with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
                total += next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))
        return total / 1024

    def open_files(self) -> list[str]:
        paths = []
        for process in self.processes:
            for link in os.scandir(f"/proc/{process.pid}/fd"):
                with contextlib.suppress(FileNotFoundError):
                    paths.append(os.readlink(link))
        return paths

    def reset_memory_peak(self) -> None:
        for process in self.processes:
            with open(f"/proc/{process.pid}/clear_refs", "w", encoding="ascii") as references:
                references.write("5")

    def evict(self):
        """Removes the files from the page cache."""
        os.sync()
        for parent, _, names in os.walk(self.directory):
            for name in names:
                try:
                    with open(f"{parent}/{name}", "rb") as file:
                        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                except FileNotFoundError:
                    continue

    def generate(self, *arguments):
        """Runs the load generator. Returns its report, and the processor time of the servers until it began to read back.

        The report also gets their `context_switches` in that time.
        """
        command = [BINARY, "bench", "--json", "--announce", *map(str, arguments)]
        earlier_switches, switches = self.context_switches(), None
        before, after, errors = self.cpu_seconds(), None, ""
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as generator:
            for line in generator.stderr:
                if line == "measured\n":
                    after = self.cpu_seconds()
                    switches = self.context_switches_since(earlier_switches)
                else:
                    errors += line
            report = generator.stdout.read()
        if generator.returncode:
            raise Failed(f"{' '.join(command)} exited with {generator.returncode}: {errors}")
        cpu_seconds = (after or self.cpu_seconds()) - before
        return json.loads(report) | {"context_switches": switches or self.context_switches_since(earlier_switches)}, cpu_seconds
