"""Starts and stops `laminarmq serve --temp`."""

import importlib.metadata
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

PACKAGE = Path(__file__).parent
READY_LINE = re.compile(r"^ready kafka=(?P<kafka>\S+)(?: http=(?P<http>\S+))?.*\n", re.MULTILINE)
SKIPPED_CHANGE = "skipped a change of --apply"
POLL_SECONDS = 0.005
LOG_BYTES_MAX = 1 << 20


class BrokerError(RuntimeError):
    """The broker did not start, or failed."""


def binary_path() -> Path:
    """The program that was installed with this package. It need not be on the PATH."""
    # `pip install --target` puts it here, and records another place.
    candidates = [PACKAGE.parent / "bin/laminarmq"]
    for distribution in importlib.metadata.distributions(name="laminarmq"):
        candidates += [Path(file.locate()) for file in distribution.files or [] if file.name == "laminarmq"]
    for path in candidates:
        if path.is_file():
            return path.resolve()
    raise BrokerError(f"the program of the package in {PACKAGE} is missing; install the wheel again")


class TempBroker:
    """A running broker with free ports and a temporary directory.

        with TempBroker("--topic", "orders:3") as broker:
            producer = Producer({"bootstrap.servers": broker.bootstrap_servers})

    `flags` are those of `laminarmq serve`, and `timeout` limits the start, in seconds. LAMINARMQ_* variables are ignored.
    `apply` is a file or a directory for `laminarmq apply`.
    The broker and its data last until `stop`, the end of the `with` block, or the end of this process.
    """

    bootstrap_servers: str
    """HOST:PORT for Kafka clients."""

    def __init__(
        self, *flags: str | int | os.PathLike[str], apply: str | os.PathLike[str] | None = None, timeout: float = 60
    ) -> None:
        arguments = [flag if isinstance(flag, os.PathLike) else str(flag) for flag in flags]
        if apply is not None:
            arguments.append(f"--apply={os.fspath(apply)}")
        serve = [binary_path(), "serve", "--temp", "--log-format", "text", *arguments]
        # Unlike a pipe, a file never blocks the broker. It has no name, so it cannot be left behind.
        self._output = tempfile.TemporaryFile("a+b")
        self._log = ""
        self._supervisor = subprocess.Popen(
            [sys.executable, "-I", "-S", PACKAGE / "_supervisor.py", str(os.getpid()), *serve],
            env={name: value for name, value in os.environ.items() if not name.startswith("LAMINARMQ_")},
            stdin=subprocess.DEVNULL,
            stdout=self._output,
            stderr=self._output,
            # It must outlive a kill of this process group, and Ctrl-C in a debugger.
            start_new_session=True,
        )
        try:
            ready = self._wait_until_ready(timeout)
            # `serve` would only log it, and the test would fail later for no visible reason.
            if apply is not None and SKIPPED_CHANGE in self.log():
                raise BrokerError(f"laminarmq has not applied all of {apply}:\n{self.log()}")
        except BaseException:
            self._terminate()
            raise
        self.bootstrap_servers = ready["kafka"]
        self._http_address = ready["http"]
        # Only the banner above the ready line has the scheme.
        self._http_scheme = "https" if f"https://{self._http_address}/" in ready.string else "http"

    @property
    def http_url(self) -> str:
        """The base URL of the HTTP API and the schema registry."""
        if not self._http_address:
            raise BrokerError("the broker has no HTTP port; start it without `--http off`")
        return f"{self._http_scheme}://{self._http_address}"

    def log(self) -> str:
        """The last mebibyte of the broker's output. It is still available after `stop`."""
        if not self._output.closed:
            descriptor = self._output.fileno()
            start = max(0, os.fstat(descriptor).st_size - LOG_BYTES_MAX)
            self._log = os.pread(descriptor, LOG_BYTES_MAX, start).decode(errors="replace")
        return self._log

    def stop(self) -> None:
        """Stops the broker and deletes its data. Raises `BrokerError` if the broker has failed. Further calls do nothing."""
        if not self._output.closed and (status := self._terminate()) != 0:
            raise BrokerError(f"laminarmq failed with exit status {status}:\n{self.log()}")

    def __enter__(self) -> TempBroker:
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def _wait_until_ready(self, timeout: float) -> re.Match[str]:
        deadline = time.monotonic() + timeout
        while not (ready := READY_LINE.search(self.log())):
            if (status := self._supervisor.poll()) is not None:
                raise BrokerError(f"laminarmq did not start (exit status {status}):\n{self.log()}")
            if time.monotonic() >= deadline:
                raise BrokerError(f"laminarmq was not ready within the timeout of {timeout} s:\n{self.log()}")
            time.sleep(POLL_SECONDS)
        return ready

    def _terminate(self) -> int:
        self._supervisor.terminate()
        # The supervisor limits this wait.
        status = self._supervisor.wait()
        self._log = self.log()
        self._output.close()
        return status
