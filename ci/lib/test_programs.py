"""Runs the test programs of the workspace, several at a time, which cargo cannot."""

import json
import os
import re
import shlex
import subprocess
import sys
from collections import Counter
from pathlib import Path

from . import ROOT, scheduler
from .scheduler import Lane, Step

CORES = os.cpu_count() or 1
PROGRAMS_AT_ONCE = 2
THREADS = max(3, CORES)
# Their tests start no broker and have no deadlines, so they use the processor time that the others leave.
COMPUTING_PACKAGES = {"laminarmq", "laminarmq-kafka", "laminarmq-replica", "laminarmq-core", "laminarmq-schema"}
# Enough for the long forms on two cores.
LIMIT_SECONDS = 4 * 3600
SUMMARY = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)
PYTEST_SUMMARY = re.compile(r"^\d+ \w+(?:, \d+ \w+)* in [\d.]+s", re.MULTILINE)
# The simulator has a profile of its own.
WORKSPACE = "--locked --workspace --exclude laminarmq-sim"
SIMULATOR_TESTS = "cargo test --locked --profile sim --package laminarmq-sim"


def programs() -> list[Step]:
    """Builds the programs. Those with integration tests come first, because they take longest."""
    command = ["cargo", "test", *WORKSPACE.split(), "--no-run", "--message-format=json-render-diagnostics"]
    build = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if build.returncode != 0:
        sys.exit("ci/test: the tests do not compile, see above")
    steps = []
    for message in map(json.loads, build.stdout.splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            package, target = Path(message["manifest_path"]).parent, message["target"]
            name = f"{package.name} {target['kind'][0]} {target['name']}"
            script = f"CARGO_MANIFEST_DIR=$PWD exec {shlex.quote(message['executable'])}"
            lane = Lane.COMPUTES if package.name in COMPUTING_PACKAGES else Lane.WAITS
            steps.append(Step(name, script, lane, directory=package, limit_seconds=LIMIT_SECONDS))
    return sorted(steps, key=lambda step: (not step.name.endswith(" it"), step.name))


def count(output: str) -> Counter[str]:
    """Adds up the closing lines of Rust's test programs and of pytest, by outcome."""
    counts: Counter[str] = Counter()
    for passed, failed, ignored in SUMMARY.findall(output):
        counts.update(passed=int(passed), failed=int(failed), skipped=int(ignored))
    for line in PYTEST_SUMMARY.findall(output):
        counts.update({outcome: int(number) for number, outcome in re.findall(r"(\d+) (passed|failed|skipped)", line)})
    return counts


def main() -> int:
    os.environ.setdefault("RUST_TEST_THREADS", str(THREADS))
    steps = [
        Step("HTTP API and schema registry", "ci/http/run", Lane.WAITS),
        Step("simulator", f"{SIMULATOR_TESTS} --no-fail-fast", Lane.COMPUTES, limit_seconds=LIMIT_SECONDS),
        *programs(),
        Step("documentation", f"cargo test {WORKSPACE} --doc --no-fail-fast", Lane.COMPUTES),
    ]
    results = scheduler.run(steps, {Lane.WAITS: PROGRAMS_AT_ONCE, Lane.COMPUTES: 2})
    scheduler.print_times(results)
    output = "".join(result.output for result in results)
    counts = count(output)
    passed, failed = counts["passed"], counts["failed"]
    print("", *re.findall(r"^(?:test .* \.\.\. FAILED|FAILED .*)$", output, re.MULTILINE), sep="\n")
    has_failed = any(result.error for result in results)
    if passed == 0:
        print("ci/test: no test ran", file=sys.stderr)
    elif has_failed and failed == 0:
        print("ci/test: failed outside of the tests, see above", file=sys.stderr)
    print(f"{passed} passed, {failed} failed, {counts['skipped']} skipped")
    return 1 if has_failed or passed == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
