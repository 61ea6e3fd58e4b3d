import contextlib
import json
import os
import select
import subprocess
import tempfile
import time
from pathlib import Path

from tests.harness import panics

ROOT = Path(__file__).resolve().parents[3]
TARGET = Path(os.environ["CARGO_TARGET_DIR"])
BINARY = os.environ.get("LAMINARMQ_BIN")
# The settings and profiles of this shell must not reach the programs under test.
CLEAN = {name: value for name, value in os.environ.items() if not name.startswith(("LAMINARMQ_", "PYTEST_"))}
CLEAN["XDG_CONFIG_HOME"] = os.devnull
WAIT_SECONDS = 300
BUILD_SECONDS = 2 * 3600


def run(*command, status=0, **options):
    """Returns the output. The command runs outside of the clone, unless `cwd` says otherwise."""
    options = {"cwd": "/", "env": CLEAN, "timeout": WAIT_SECONDS, **options}
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True, **options)
    assert result.returncode == status, result.stdout
    return result.stdout


def read_line(process):
    assert select.select([process.stdout], [], [], WAIT_SECONDS)[0], "no output"
    return process.stdout.readline()


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.02)


@contextlib.contextmanager
def serving(*command):
    """Yields the address of the broker, and expects it to stop cleanly."""
    with tempfile.NamedTemporaryFile("r") as log:
        broker = panics.start([*command, "--log-format", "json"], log.name, stdout=subprocess.PIPE, env=CLEAN, cwd="/")
        try:
            yield json.loads(read_line(broker))["ready"]["kafka"]
            broker.terminate()
            assert broker.wait(WAIT_SECONDS) == 0
        finally:
            broker.kill()
            broker.wait()
            # pytest shows it after a failure.
            print(log.read())
            panics.check_logs()


def assert_first_record(address, *program):
    run(*program, "produce", "greetings", "-b", address, input="hello\n")
    assert run(*program, "consume", "greetings", "-b", address, "-o", "start", "-e") == "hello\n"


def build_packages(directory):
    # Symbols would only make it slower.
    run("strip", "-o", directory / "laminarmq", BINARY)
    run(ROOT / "packaging/build", "--binary", directory / "laminarmq", "--output", directory, "--compression", "1")
    return directory
