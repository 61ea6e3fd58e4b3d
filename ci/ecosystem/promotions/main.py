"""Promotes mirrors of an old Kafka, and mirrors whose applications keep their own state.

After a failure, the logs and the data are kept.
"""
# mypy: disable-error-code="import-not-found"

import argparse
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from functools import partial

import common
import flink_drills
import old_kafka_drill
import spark_drills
from testbed import Processes

DRILLS: dict[str, Callable[[Processes], None]] = {
    "kafka-2.3": old_kafka_drill.move,
    "flink-planned": partial(flink_drills.planned, naming="INCREMENTING"),
    "flink-forced": partial(flink_drills.forced, naming="INCREMENTING"),
    "flink-pooling-planned": partial(flink_drills.planned, naming="POOLING"),
    "flink-pooling-forced": partial(flink_drills.forced, naming="POOLING"),
    "spark-planned": spark_drills.planned,
    "spark-forced": spark_drills.forced,
    "spark-small-gap": spark_drills.forced_with_small_gap,
}


def passes(name: str) -> bool:
    directory, started = tempfile.mkdtemp(prefix=f"promotions-{name}-"), time.monotonic()
    print(f"{name}, in {directory}", file=sys.stderr)
    processes = Processes(directory)
    try:
        DRILLS[name](processes)
    except Exception as error:
        if not isinstance(error, common.Failed):
            traceback.print_exc()
        print(f"{name}: FAILED: {error}", flush=True)
        return False
    finally:
        processes.stop_all()
        common.kill_all()
    print(f"{name}: passed in {time.monotonic() - started:.0f} s", flush=True)
    shutil.rmtree(directory, ignore_errors=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/ecosystem/run promotions", description=__doc__)
    parser.add_argument("drill", nargs="*", help=f"default: all, which are {', '.join(DRILLS)}")
    chosen = parser.parse_args().drill or DRILLS
    if unknown := set(chosen) - set(DRILLS):
        parser.error(f"no drill {', '.join(unknown)}: choose from {', '.join(DRILLS)}")
    # The drills look for Flink's warnings about commits, and at a lower level it also logs those that succeed.
    os.environ["ECOSYSTEM_LOG"] = "warn"
    # The programs have process groups of their own, so only the cleanup ends them.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    passed = [passes(name) for name in chosen]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
