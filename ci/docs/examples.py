#!/usr/bin/env python3
"""Lints, builds and runs the producers, consumers and workers of examples/clients, each language against a new broker.

    ci/docs/examples.py [LANGUAGE...]

The examples use the libraries that ci/clients/run and ci/ecosystem/run have installed, and must name the same versions.
Python and Rust are linted with the rest of the repository.

LAMINARMQ_BIN names the broker (target/debug/laminarmq). RUST_EXAMPLES_DIR names the Rust examples, if they are built already.
"""

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))
from tests.harness import panics  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
EXAMPLES = ROOT / "examples/clients"
BINARY = Path(os.environ.get("LAMINARMQ_BIN", ROOT / "target/debug/laminarmq")).resolve()
ESLINT = ["eslint@10.18.0", "@eslint/js@10.0.1"]
# Seconds after which a running example counts as hung.
LIMIT_SECONDS = 120
# What the consumers print for a topic with three partitions, sorted. All producers hash keys as the Java client does.
RECORDS = ["0/0 order-2 created", "1/0 order-1 created", "1/1 order-1 paid"]
MAILS = ["mail to ada@example.com", "mail to grace@example.com"]
# The JVM exits with 130 after Ctrl-C, also if its shutdown hooks succeed.
STATUS_AFTER_CTRL_C = (0, 130)

Command = list[str | Path]


class Failed(Exception):
    """An example does not build, or does not do what the documentation says."""


@dataclass(frozen=True)
class Programs:
    producer: Command
    consumer: Command
    worker: Command | None = None


def output_of(*command: str | Path, cwd: Path = ROOT, env: Mapping[str, str] | None = None, timeout: int | None = None) -> str:
    done = subprocess.run(command, cwd=cwd, env=env, timeout=timeout, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise Failed(f"{' '.join(map(str, command))} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise Failed(f"{what}: {found!r}, expected {wanted!r}")


@cache
def target_directory() -> Path:
    return Path(json.loads(output_of("cargo", "metadata", "--no-deps", "--format-version", "1"))["target_directory"])


def install_clients() -> Path:
    """Installs the clients from PyPI and npm, and Go if the system's is too old. Returns their directory."""
    directory = Path(os.environ.get("CLIENTS_DIR") or target_directory() / "clients")
    is_complete = (directory / "go-adapter").exists()
    output_of(ROOT / "ci/clients/run", "--python" if is_complete else "--install")
    return directory


def expect_installed(clients: Path, packages: set[str]) -> None:
    installed = set((clients / "installed").read_text().split())
    expect("packages that ci/clients/run does not install", packages - installed, set())


def build_python(clients: Path, _directory: Path) -> Programs:
    source, python = EXAMPLES / "python", clients / "venv/bin/python"
    expect_installed(clients, set((source / "requirements.txt").read_text().split()))
    return Programs([python, source / "producer.py"], [python, source / "consumer.py"], [python, source / "worker.py"])


def build_java(_clients: Path, directory: Path) -> Programs:
    source = EXAMPLES / "java"
    libraries = directory / "class-path"
    output_of("mvn", "-q", "-B", "-f", source / "pom.xml", "dependency:build-classpath", f"-Dmdep.outputFile={libraries}")
    class_path = f"{directory}{os.pathsep}{libraries.read_text()}"
    # The programs are short, so the optimizing compiler only takes time.
    quick = "-XX:TieredStopAtLevel=1"
    output_of("javac", f"-J{quick}", "-Xlint:all", "-Werror", "-cp", class_path, "-d", directory, *source.glob("src/**/*.java"))
    java: Command = ["java", quick, "-cp", class_path]
    return Programs([*java, "OrderProducer"], [*java, "OrderConsumer"], [*java, "MailWorker"])


def build_go(clients: Path, directory: Path) -> Programs:
    source = EXAMPLES / "go"
    modules, tested = (set((it / "go.sum").read_text().splitlines()) for it in (source, ROOT / "ci/clients/adapters/go"))
    expect("modules that ci/clients/run does not install", modules - tested, set())
    toolchains = [str(path) for path in clients.glob("go1*/bin")]
    env = {**os.environ, "PATH": os.pathsep.join([*toolchains, os.environ["PATH"]])}
    gofmt = Path(output_of("go", "env", "GOROOT", env=env).strip()) / "bin/gofmt"
    expect("files that gofmt would change", output_of(gofmt, "-l", source), "")
    output_of("go", "vet", "./...", cwd=source, env=env)
    output_of("go", "build", "-buildvcs=false", "-o", directory, "./...", cwd=source, env=env)
    return Programs([directory / "producer"], [directory / "consumer"], [directory / "worker"])


def lint_javascript(source: Path) -> None:
    tools = target_directory() / "javascript-linter"
    installed = tools / "installed"
    if not installed.exists() or installed.read_text().split() != ESLINT:
        output_of("npm", "install", "--prefix", tools, "--no-fund", "--no-audit", *ESLINT)
        installed.write_text(" ".join(ESLINT))
    # The configuration imports a package, so it must be next to node_modules.
    config = shutil.copy(ROOT / "ci/docs/eslint.config.mjs", tools)
    output_of(tools / "node_modules/.bin/eslint", "--config", config, "--max-warnings", "0", ".", cwd=source)


def build_javascript(clients: Path, directory: Path) -> Programs:
    source = EXAMPLES / "javascript"
    lint_javascript(source)
    dependencies = json.loads((source / "package.json").read_text())["dependencies"]
    expect_installed(clients, {f"{name}@{version}" for name, version in dependencies.items()})
    shutil.copytree(source, directory, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
    (directory / "node_modules").symlink_to(clients / "npm/node_modules")
    return Programs(["node", directory / "producer.js"], ["node", directory / "consumer.js"], ["node", directory / "worker.js"])


def build_rust(_clients: Path, _directory: Path) -> Programs:
    """The sources are also examples of the crate laminarmq-e2e, which has librdkafka already."""
    workspace = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["dependencies"]
    for name, dependency in tomllib.loads((EXAMPLES / "rust/Cargo.toml").read_text())["dependencies"].items():
        expect(f"the version of {name}", dependency["version"], workspace[name]["version"])
    if built := os.environ.get("RUST_EXAMPLES_DIR"):
        programs = Path(built).resolve()
    else:
        output_of("cargo", "build", "--locked", "--package", "laminarmq-e2e", "--examples")
        programs = target_directory() / "debug/examples"
    return Programs([programs / "producer"], [programs / "consumer"])


# Each function gets the directory of the installed clients, and an empty one for its results.
BUILDS: dict[str, Callable[[Path, Path], Programs]] = {
    "python": build_python,
    "java": build_java,
    "go": build_go,
    "javascript": build_javascript,
    "rust": build_rust,
}


@contextmanager
def running(command: Command, env: Mapping[str, str]) -> Iterator[tuple[subprocess.Popen[str], Iterator[str]]]:
    """Yields a process and the lines of its output. It is killed after LIMIT_SECONDS, which ends the lines."""
    with tempfile.TemporaryFile("w+") as errors:
        with subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors, text=True) as it:
            assert it.stdout
            timer = threading.Timer(LIMIT_SECONDS, it.kill)
            timer.start()
            try:
                yield it, (line.rstrip("\n") for line in it.stdout)
            except Failed as failure:
                errors.seek(0)
                raise Failed(f"{failure}\nstderr of {Path(command[0]).name}:\n{errors.read()[-2000:]}") from None
            finally:
                timer.cancel()
                it.kill()
        errors.seek(0)
        panics.check(errors.read(), command[0])


@contextmanager
def broker(directory: Path) -> Iterator[Mapping[str, str]]:
    """Yields the environment for the clients of a new broker."""
    env = {name: value for name, value in os.environ.items() if not name.startswith("LAMINARMQ_")}
    flags = ["--listen=127.0.0.1:0", "--http=127.0.0.1:0", "--group-initial-rebalance-delay=0s", f"--data-dir={directory}"]
    with running([BINARY, "serve", "--log-format=json", *flags], env) as (_, lines):
        ready = next((json.loads(line)["ready"] for line in lines), None)
        if ready is None:
            raise Failed("the broker did not start")
        yield {**env, "LAMINARMQ_BROKERS": ready["kafka"], "LAMINARMQ_URL": f"http://{ready['http']}"}


def check_producer(producer: Command, env: Mapping[str, str]) -> None:
    # Batches have 61 bytes of header, so the topic rejects every record.
    output_of(BINARY, "topic", "create", "orders", "-p", "3", "-c", "max.message.bytes=64", env=env)
    with running(producer, env) as (process, lines):
        expect("output and status of a producer whose records are rejected", (list(lines), process.wait()), ([], 1))
    output_of(BINARY, "topic", "alter-config", "orders", "-c", "max.message.bytes=1MiB", env=env)
    with running(producer, env) as (process, lines):
        expect("output and status of the producer", (list(lines), process.wait()), (["wrote 3 records"], 0))
    stored = output_of(BINARY, "consume", "orders", "-o", "start", "-e", "-f", r"%p/%o %k %s\n", env=env, timeout=LIMIT_SECONDS)
    expect("records in the topic", sorted(stored.splitlines()), RECORDS)


def check_consumer(consumer: Command, env: Mapping[str, str]) -> None:
    with running(consumer, env) as (process, lines):
        printed = [line for _, line in zip(RECORDS, lines, strict=False)]
        process.send_signal(signal.SIGINT)
        expect("output of the consumer", sorted([*printed, *lines]), RECORDS)
        if process.wait() not in STATUS_AFTER_CTRL_C:
            raise Failed(f"the consumer exited with {process.returncode} after Ctrl-C")
    unread = output_of(BINARY, "consume", "orders", "-g", "billing", "-o", "start", "-e", env=env, timeout=LIMIT_SECONDS)
    expect("records that the consumer has not committed", unread, "")


def check_worker(worker: Command, env: Mapping[str, str]) -> None:
    output_of(BINARY, "queue", "create", "mails", env=env)
    for job in ("ada@example.com", "no address", "grace@example.com"):
        output_of(BINARY, "queue", "send", "mails", "--value", job, env=env)
    with running(worker, env) as (process, lines):
        printed = [line for _, line in zip(MAILS, lines, strict=False)]
        process.send_signal(signal.SIGINT)
        expect("output of the worker", sorted([*printed, *lines]), MAILS)
        if process.wait() not in STATUS_AFTER_CTRL_C:
            raise Failed(f"the worker exited with {process.returncode} after Ctrl-C")
    for queue, wanted in (("mails", ""), ("dlq.mails", "no address")):
        left = output_of(BINARY, "queue", "work", queue, "--until-empty", "--", "cat", env=env, timeout=LIMIT_SECONDS)
        expect(f"jobs that the worker has left in {queue}", left, wanted)


def check(language: str, clients: Path) -> bool:
    started = time.monotonic()
    with tempfile.TemporaryDirectory() as build, tempfile.TemporaryDirectory() as data:
        try:
            programs = BUILDS[language](clients, Path(build))
            with broker(Path(data)) as env:
                check_producer(programs.producer, env)
                check_consumer(programs.consumer, env)
                if programs.worker:
                    check_worker(programs.worker, env)
        except (Failed, panics.Panicked, OSError, subprocess.TimeoutExpired) as failure:
            print(f"FAILED {language}: {failure}", file=sys.stderr, flush=True)
            return False
    print(f"ok     {time.monotonic() - started:5.1f} s  {language}", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("languages", nargs="*", metavar="LANGUAGE", help=f"default: {' '.join(BUILDS)}")
    languages = parser.parse_args().languages or list(BUILDS)
    if unknown := set(languages) - set(BUILDS):
        parser.error(f"no example in {', '.join(sorted(unknown))}; there are {', '.join(BUILDS)}")
    # Shells start background jobs with SIGINT ignored, and the consumers would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        clients = install_clients()
    except Failed as failure:
        sys.exit(f"ci/docs/examples.py: {failure}")
    with ThreadPoolExecutor(len(languages)) as pool:
        results = list(pool.map(lambda language: check(language, clients), languages))
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
