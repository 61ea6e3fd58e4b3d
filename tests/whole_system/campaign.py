"""Runs one system after the other, of each kind in turn, and prints which pairs of action and mishap have occurred."""

import argparse
import collections
import contextlib
import itertools
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.whole_system.expert import schedule as expert
from tests.whole_system.newcomer import schedule as newcomer
from tests.whole_system.upgrade import schedule as upgrade

KINDS = {"expert": expert.Schedule, "newcomer": newcomer.Schedule, "upgrade": upgrade.Schedule}
# An upgrade needs the previous release.
DEFAULT_KINDS = ["expert", "newcomer"]


def run_life(kind, seed, directory):
    """Returns whether it has passed, and the number of rounds that it has begun."""
    directory.mkdir()
    namespace = ["unshare", *(["--map-root-user"] if os.getuid() else []), "--mount"]
    command = [*namespace, sys.executable, "-B", "-m", f"tests.whole_system.{kind}.life", str(seed), directory]
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "start_new_session": True}
    rounds = 0
    with subprocess.Popen(command, **options) as life, open(directory / "rounds.log", "w") as log:
        try:
            for line in life.stdout:
                rounds += line.startswith("round ")
                for output in [sys.stdout, log]:
                    print(line, end="", file=output, flush=True)
            return life.wait() == 0, rounds
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(life.pid, signal.SIGKILL)


def print_pairs(kind, pairs):
    mishaps = KINDS[kind].all_mishaps
    print(f"{kind.upper():16}", *mishaps)
    for action in KINDS[kind].all_actions:
        print(f"{action:16}", *(f"{pairs[kind, action, mishap] or '.':>{len(mishap)}}" for mishap in mishaps))


def main():
    parser = argparse.ArgumentParser(prog="ci/chaos/whole-system", description=__doc__)
    parser.add_argument("--kind", choices=KINDS, help=f"default: {' and '.join(DEFAULT_KINDS)}")
    parser.add_argument("--minutes", type=float, default=0, help="after this time, only the first system of a kind starts")
    parser.add_argument(
        "--seed", type=int, default=os.environ.get("LAMINARMQ_SEED", random.getrandbits(32)), help="the first one"
    )
    options = parser.parse_args()
    kinds = [options.kind] if options.kind else DEFAULT_KINDS
    deadline, logs = time.monotonic() + 60 * options.minutes, Path(tempfile.mkdtemp(prefix="laminarmq-whole-system-"))
    pairs, rounds, systems, failed = collections.Counter(), 0, 0, []
    for kind, seed in ((kind, seed) for seed in itertools.count(options.seed) for kind in kinds):
        if seed > options.seed and time.monotonic() >= deadline:
            break
        plan, directory = KINDS[kind].of(seed), logs / f"{kind}-{seed}"
        print(f"{kind}, seed {seed}, {plan.size} nodes", flush=True)
        has_passed, begun = run_life(kind, seed, directory)
        rounds += begun
        systems += 1
        pairs.update((kind, round.action, mishap) for round in plan.rounds[:begun] for mishap in round.mishaps)
        if has_passed:
            shutil.rmtree(directory)
        else:
            failed.append(directory.name)
            command = f"{parser.prog} --kind {kind} --seed {seed}"
            print(f"{plan}\nthe logs are in {directory}; repeat the schedule with: {command}", flush=True)
    for kind in kinds:
        print_pairs(kind, pairs)
    print(f"{rounds} rounds in {systems} systems; the seeds that failed: {', '.join(failed) or 'none'}")
    if not failed:
        logs.rmdir()
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
