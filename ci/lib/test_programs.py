"""Runs `cargo test` and the tests that need more, several at a time."""

import os
import re
import sys
from collections import Counter

from . import scheduler
from .scheduler import Lane, Step

CORES = os.cpu_count() or 1
# Many tests wait for timers, so this may exceed the number of cores.
THREADS = max(4, CORES)
# Enough for the long forms on two cores.
LIMIT_SECONDS = 4 * 3600
SUMMARY = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)
PYTEST_SUMMARY = re.compile(r"^\d+ \w+(?:, \d+ \w+)* in [\d.]+s", re.MULTILINE)
FAILED_TEST_PANIC = re.compile(r"(?ms)^---- \S+ stdout ----$.*?^(thread [^\n]* panicked at [^\n]*\n[^\n]{0,500})")
PRODUCT_TESTS = "cargo test --locked"
# The packages that are no default members. Always together, because each selection has its own features, and so its own build.
OTHER_PACKAGES = " ".join(f"--package laminarmq-{name}" for name in ("e2e", "testkit", "bench", "codec-comparison"))
OTHER_TESTS = f"cargo test --locked {OTHER_PACKAGES}"
# Modules of laminarmq-e2e, each of which keeps a core busy for up to a minute.
STRESS_TESTS = ("cluster_chaos::", "group_stress::", "hostile_bytes::")
IO_URING_TESTS = "cargo test --locked --features laminarmq/io_uring --test io_uring"
EXHAUSTIVE_LOG_TESTS = "cargo test --locked --profile sim --package laminarmq --test exhaustive"
# The same cases each time, so that only a change of the code can make them fail. The step "log-models" of ci/all tries new ones.
SEEDED_LOG_TESTS = f'LAMINARMQ_SEED="${{LAMINARMQ_SEED:-1}}" {EXHAUSTIVE_LOG_TESTS}'
SIMULATOR_TESTS = "cargo test --locked --profile sim --package laminarmq-sim"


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
    is_short = "--short" in sys.argv[1:]
    skipped = " ".join(f"--skip {module}" for module in STRESS_TESTS if is_short)
    steps = [
        Step("cargo test", f"{PRODUCT_TESTS} --no-fail-fast", Lane.WAITS, limit_seconds=LIMIT_SECONDS),
        Step("system tests", "tests/run", Lane.WAITS),
        Step("real clients and tools", f"{OTHER_TESTS} --no-fail-fast -- {skipped}", Lane.WAITS, limit_seconds=LIMIT_SECONDS),
        Step("io_uring", IO_URING_TESTS, Lane.COMPUTES),
    ]
    if not is_short:
        steps += [
            Step("simulator", f"{SIMULATOR_TESTS} --no-fail-fast", Lane.COMPUTES, limit_seconds=LIMIT_SECONDS),
            Step("crash matrices and models of the log", SEEDED_LOG_TESTS, Lane.COMPUTES, limit_seconds=LIMIT_SECONDS),
        ]
    results = scheduler.run(steps, {Lane.WAITS: 2, Lane.COMPUTES: 2})
    scheduler.print_times(results)
    output = "".join(result.output for result in results)
    counts = count(output)
    passed, failed = counts["passed"], counts["failed"]
    print("", *re.findall(r"^(?:test .* \.\.\. FAILED|FAILED .*)$", output, re.MULTILINE), sep="\n")
    # The output of a step may be cut short, and a rare failure cannot be repeated.
    print(*FAILED_TEST_PANIC.findall(output), sep="\n")
    has_failed = any(result.error for result in results)
    if passed == 0:
        print("ci/test: no test ran", file=sys.stderr)
    elif has_failed and failed == 0:
        print("ci/test: failed outside of the tests, see above", file=sys.stderr)
    print(f"{passed} passed, {failed} failed, {counts['skipped']} skipped")
    return 1 if has_failed or passed == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
