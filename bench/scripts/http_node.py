"""One node with its HTTP port, for bench/http, bench/schemas and bench/soak."""

import contextlib
import http.client
import json
import statistics
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from processes import BINARY, TARGET, Failed

from tests.harness import panics

FLAGS = "--listen 127.0.0.1:0 --http 127.0.0.1:0 --max-connections 10000 --log-format json --log-level warn"


class Broker:
    def __init__(self, directory: Path, flags: Sequence[str] = (), launcher: Sequence[str] = ()) -> None:
        self.directory = directory
        self.command = [*launcher, BINARY, "serve", "--data-dir", f"{directory}/data", *FLAGS.split(), *flags]
        self.start()

    def start(self) -> None:
        self.process = panics.start(self.command, self.directory / "log", stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        ready = json.loads(self.process.stdout.readline())["ready"]
        self.kafka: str = ready["kafka"]
        self.http: str = ready["http"]

    def stop(self) -> None:
        self.process.terminate()
        self.process.communicate()
        panics.check_logs()

    def connect(self) -> contextlib.closing[http.client.HTTPConnection]:
        return contextlib.closing(http.client.HTTPConnection(self.http))

    def call(self, method: str, path: str, body: str | None = None) -> None:
        with self.connect() as connection:
            exchange(connection, method, f"/v1/{path}", body)

    def memory_kib(self) -> int:
        return int(Path(f"/proc/{self.process.pid}/status").read_text().split("RssAnon:")[1].split()[0])


def exchange(connection: http.client.HTTPConnection, method: str, path: str, body: str | None = None) -> bytes:
    connection.request(method, path, body and body.encode())
    response = connection.getresponse()
    if response.status >= 300:
        raise Failed(response.read().decode())
    return response.read()


@contextlib.contextmanager
def started() -> Iterator[Broker]:
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        broker = Broker(Path(directory))
        try:
            yield broker
        finally:
            broker.stop()


def spread(figures: list[float]) -> str:
    return f"{statistics.median(figures):.0f} ({min(figures):.0f} to {max(figures):.0f})"
