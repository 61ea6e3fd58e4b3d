"""Runs one system after the other, each with the next seed, and prints which pairs of action and mishap have occurred."""

import argparse
import collections
import contextlib
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from whole_system import schedule
from whole_system.schedule import Schedule


def run_life(seed, directory):
    """Returns whether it has passed, and the number of rounds that it has begun."""
    directory.mkdir()
    namespace = ["unshare", *(["--map-root-user"] if os.getuid() else []), "--mount"]
    command = [*namespace, sys.executable, "-B", "-m", "whole_system.life", str(seed), directory]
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


def print_pairs(pairs):
    mishaps = schedule.MISHAPS + schedule.CLUSTER_MISHAPS
    print(" " * 16, *mishaps)
    for action in [*schedule.ACTIONS, *schedule.PROMOTIONS, *schedule.CLUSTER_ACTIONS, schedule.LAST_ACTION]:
        print(f"{action:16}", *(f"{pairs[action, mishap] or '.':>{len(mishap)}}" for mishap in mishaps))


def main():
    parser = argparse.ArgumentParser(prog="ci/chaos/whole-system", description=__doc__)
    parser.add_argument("--minutes", type=float, default=0, help="no system starts after this time; default: only one runs")
    parser.add_argument(
        "--seed", type=int, default=os.environ.get("LAMINARMQ_SEED", random.getrandbits(32)), help="the first one"
    )
    options = parser.parse_args()
    deadline, logs = time.monotonic() + 60 * options.minutes, Path(tempfile.mkdtemp(prefix="laminarmq-whole-system-"))
    pairs, rounds, failed, seed = collections.Counter(), 0, [], options.seed
    while seed == options.seed or time.monotonic() < deadline:
        plan = Schedule.of(seed)
        print(f"seed {seed}, {plan.size} nodes", flush=True)
        has_passed, begun = run_life(seed, logs / str(seed))
        rounds += begun
        pairs.update((round.action, mishap) for round in plan.rounds[:begun] for mishap in round.mishaps)
        if has_passed:
            shutil.rmtree(logs / str(seed))
        else:
            failed.append(seed)
            print(
                f"{plan}\nthe logs are in {logs / str(seed)}; repeat the schedule with: {parser.prog} --seed {seed}", flush=True
            )
        seed += 1
    print_pairs(pairs)
    print(f"{rounds} rounds in {seed - options.seed} systems; the seeds that failed: {failed or 'none'}")
    if not failed:
        logs.rmdir()
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
