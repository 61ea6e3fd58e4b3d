#!/usr/bin/env python3
"""Checks that every path and every command in the documentation works as written.

    ci/docs/check.py          LAMINARMQ_BIN names the binary (target/debug/laminarmq)

Paths: relative links in all Markdown files, and paths in backticks that begin with a directory of the repository.
Commands: the indented lines of the pages in PAGES. They run in their order, in an empty directory, against a broker that
this program starts; its addresses replace the default ones. Commands that follow new records are stopped after a while.
Those of the README and the tutorial are run by walkthroughs.py instead.
Commands of cargo are checked by the packages, programs and examples that they name.
The chart of the benchmarks must show the figures of their page.
"""
import atexit
import glob
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(ROOT)
from tests.harness import panics

BINARY = os.path.abspath(os.environ.get("LAMINARMQ_BIN", f"{ROOT}/target/debug/laminarmq"))
# The commands of these pages need the topic `orders`.
OPERATIONS_PAGES = [f"docs/{name}.md" for name in ["operations/installation", "operations/monitoring", "guides/topics-and-groups",
                                                  "operations/failures", "guides/moving-from-kafka", "reference/metrics"]]
PAGES = ["README.md", "docs/guides/kafka-clients.md", "docs/guides/command-line.md", "docs/guides/schemas.md", "docs/guides/queues.md", *OPERATIONS_PAGES]
# The commands of this page run against five nodes with the topic `orders`.
CLUSTER_PAGE = "docs/operations/clusters.md"
# Seconds after which a command that follows new records is stopped.
FOLLOW_SECONDS = 3
# Seconds that any other command may take.
COMMAND_SECONDS = 120
# The first words of commands that are run.
RUN = ("laminarmq ", "echo ", "kcat ", "curl ")


def markdown_files():
    listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.md"],
                            cwd=ROOT, check=True, capture_output=True, text=True).stdout
    return [name for name in listed.split("\0") if name and os.path.exists(f"{ROOT}/{name}")]


def heading_anchors(path):
    """The anchors that GitHub and others give to the headings of a page."""
    anchors = set()
    with open(path, encoding="utf-8") as page:
        for line in page:
            if title := re.match(r"#+ +(.*)", line):
                text = re.sub(r"[^\w\- ]", "", title[1].strip().lower())
                anchors.add(text.replace(" ", "-"))
    return anchors


def check_paths(page):
    """Yields what is wrong with the links and paths of a page."""
    with open(f"{ROOT}/{page}", encoding="utf-8") as file:
        text = file.read()
    for target in re.findall(r"\]\(([^)\s]+)\)", text):
        if re.match(r"[a-z]+:", target):
            continue
        path, _, anchor = target.partition("#")
        path = os.path.normpath(os.path.join(ROOT, os.path.dirname(page), path)) if path else f"{ROOT}/{page}"
        if not os.path.exists(path):
            yield f"link to a missing file: {target}"
        elif anchor and path.endswith(".md") and anchor not in heading_anchors(path):
            yield f"link to a missing heading: {target}"
    top = "|".join(name for name in os.listdir(ROOT) if os.path.isdir(f"{ROOT}/{name}") and name[0] not in ".t")
    for path in re.findall(rf"`((?:{top}|\.ci)/[^`\s]*)`", text):
        # A placeholder in capitals stands for any name.
        pattern = re.sub(r"\b[A-Z]{3,}\b", "*", path.split(":")[0])
        if not all(glob.glob(f"{ROOT}/{one}") for one in alternatives(pattern)):
            yield f"missing path: {path}"


def alternatives(pattern):
    """The patterns that one with {a,b} stands for."""
    if not (braces := re.search(r"\{([^{}]*)\}", pattern)):
        return [pattern]
    return [found for one in braces[1].split(",")
            for found in alternatives(pattern[:braces.start()] + one + pattern[braces.end():])]


def commands(page):
    """The indented commands of a page, continued lines joined, comments removed."""
    if not os.path.exists(f"{ROOT}/{page}"):
        return
    with open(f"{ROOT}/{page}", encoding="utf-8") as file:
        lines = iter(file.read().split("\n"))
    fenced = False
    for line in lines:
        if line.startswith("```"):
            fenced = not fenced
        if fenced or not line.startswith("    ") or line.startswith("     "):
            continue
        command = line.strip()
        while command.endswith("\\"):
            command = command[:-1] + next(lines).strip()
        yield re.sub(r"\s{2,}#.*", "", command)


def check_cargo(command, packages):
    words = shlex.split(command)
    targets = {(kind, target["name"]) for package in packages.values() for target in package["targets"]
               for kind in target["kind"]}
    for flag, value in zip(words, words[1:]):
        if flag == "--":
            return
        if flag in ("-p", "--package") and value not in packages:
            yield f"no package {value}: {command}"
        if flag in ("--bin", "--example") and (flag[2:], value) not in targets:
            yield f"no {flag[2:]} {value}: {command}"
        if flag == "--path" and not os.path.exists(f"{ROOT}/{value}"):
            yield f"missing path: {command}"


class Broker:
    """A broker with default settings but for its ports."""

    def __init__(self, directory, *arguments):
        os.makedirs(directory, exist_ok=True)
        self.log = open(f"{directory}/broker.log", "w+", encoding="utf-8")
        self.process = panics.start([BINARY, "serve", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", *arguments],
                                    self.log.name, cwd=directory, stdout=subprocess.PIPE, text=True)
        atexit.register(self.process.kill)
        self.kafka = self.http = None
        for line in self.process.stdout:
            if http := re.match(r" *http +http://([^/\s]+)", line):
                self.http = http[1]
            if ready := re.match(r"ready kafka=(\S+)", line):
                self.kafka = ready[1]
                break
        if not self.kafka or not self.http:
            raise SystemExit(f"ci/docs: the broker did not start: {self.errors()}")

    def errors(self):
        self.log.flush()
        with open(self.log.name, encoding="utf-8") as log:
            return log.read()

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        status = self.process.wait(COMMAND_SECONDS)
        panics.check_logs()
        return status


def start_cluster(directory):
    nodes = []
    for number in range(5):
        contacts = [f"--join={it.kafka}" for it in nodes]
        nodes.append(Broker(f"{directory}/node-{number}", "--cluster-listen=127.0.0.1:0", *contacts))
    subprocess.run([BINARY, "topic", "create", "orders", "-p", "5", "-b", nodes[0].kafka], check=True)
    return nodes


def environment(broker: Broker, directory: str) -> dict[str, str]:
    """Commands find the binary and the broker, and have profiles of their own."""
    return {**os.environ, "LAMINARMQ_BROKERS": broker.kafka, "LAMINARMQ_PROFILE": "", "XDG_CONFIG_HOME": directory,
            "LAMINARMQ_REGISTRY": broker.http, "PATH": f"{directory}/bin:{os.environ['PATH']}"}


def run(command, broker, directory):
    """Runs a command; returns what is wrong, or None."""
    words = shlex.split(command, comments=True)
    follows = False
    if words[0] == "laminarmq" and words[1] == "serve":
        # The settings are read and checked in the same way.
        command = command.replace("laminarmq serve", "laminarmq config show", 1)
    if "laminarmq consume" in command:
        follows = not {"-e", "--exit"} & set(words)
    if "cluster demo" in command or "--watch" in words:
        follows = True
    command = command.replace("127.0.0.1:9092", broker.kafka).replace("127.0.0.1:8080", broker.http).replace("localhost:8080", broker.http)
    if "laminarmq config show" not in command and re.search(r"\b(?!127\.)\d+\.\d+\.\d+\.\d+:\d", command):
        return "was not run, because it would connect to another machine"
    env = environment(broker, directory)
    with tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen(["bash", "-o", "pipefail", "-c", command], cwd=directory, env=env, stdin=subprocess.DEVNULL,
                                   stdout=output, stderr=subprocess.STDOUT, start_new_session=True)
        try:
            status = process.wait(FOLLOW_SECONDS if follows else COMMAND_SECONDS)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGINT)
            status = process.wait(COMMAND_SECONDS)
            if follows and status in (0, 130, -signal.SIGINT):
                return None
            status = f"{status} after a signal"
        if status == 0:
            return None
        output.seek(0)
        return f"ended with {status}: {output.read()[-800:].strip()}"


def main():
    passed, failures = 0, []
    for page in markdown_files():
        found = list(check_paths(page))
        failures += [f"{page}: {what}" for what in found]
        passed += not found
    chart = subprocess.run([f"{ROOT}/ci/docs/chart.py", "--check"], check=False, capture_output=True, text=True)
    if chart.returncode != 0:
        failures.append(chart.stderr.strip())
    metadata = subprocess.run(["cargo", "metadata", "--no-deps", "--locked", "--format-version", "1"], cwd=ROOT, check=True,
                              capture_output=True, text=True).stdout
    packages = {package["name"]: package for package in json.loads(metadata)["packages"]}
    with tempfile.TemporaryDirectory() as directory:
        os.mkdir(f"{directory}/bin")
        os.symlink(BINARY, f"{directory}/bin/laminarmq")
        broker = Broker(directory)
        nodes = start_cluster(directory)
        for page in [*PAGES, CLUSTER_PAGE]:
            if page in OPERATIONS_PAGES:
                subprocess.run([BINARY, "topic", "create", "orders", "--if-not-exists", "-b", broker.kafka], check=True)
            for command in commands(page):
                started = time.monotonic()
                if command.startswith("cargo "):
                    found = "; ".join(check_cargo(command, packages))
                elif command.startswith(RUN) and page != "README.md":
                    found = run(command, nodes[0] if page == CLUSTER_PAGE else broker, directory)
                else:
                    continue
                passed += not found
                print(f"{'FAILED' if found else 'ok':7}{time.monotonic() - started:5.1f} s  {command}", flush=True)
                if found:
                    failures.append(f"{page}: {command}: {found}")
        for node in nodes:
            node.stop()
        status = broker.stop()
        if status != 0:
            failures.append(f"the broker ended with {status}: {broker.errors()[-800:]}")
    for failure in failures:
        print(failure, file=sys.stderr)
    print(f"{passed} passed, {len(failures)} failed")
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
