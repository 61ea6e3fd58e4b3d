"""Runs checks of security, each in a process and a directory of its own."""

import argparse
import importlib
import multiprocessing
import os
import sys
import tempfile
import time
from pathlib import Path

CI = Path(__file__).resolve().parents[2]
sys.path += [str(CI / "drills"), str(CI / "ecosystem")]
import common  # noqa: E402

SHORT = ["clients", "flood", "rotation", "adoption"]
LONG = ["settings", "kafka", "applications", "upgrade"]
# The name of the check `kafka` is also that of a client's package, and `upgrade` that of a drill.
MODULES = {name: name for name in SHORT + LONG} | {"kafka": "beside_kafka", "upgrade": "upgrade_adoption"}
AT_ONCE = 2


def run(name):
    started = time.monotonic()
    with tempfile.TemporaryDirectory(prefix=f"security-{name}-", ignore_cleanup_errors=True) as directory:
        # Brokers leave a pointer to their login there, and commands look for profiles.
        os.environ.update(XDG_STATE_HOME=f"{directory}/state", XDG_CONFIG_HOME=f"{directory}/config")
        try:
            try:
                result, passed = importlib.import_module(MODULES[name]).main(Path(directory)), True
            finally:
                common.kill_all()
        except (common.Failed, AssertionError) as failure:
            result, passed = f"FAILED: {failure}", False
    return f"{name}: {result} ({time.monotonic() - started:.1f} s)", passed


def main():
    listed = (f"  {name:14}{importlib.import_module(module).__doc__.splitlines()[0]}" for name, module in MODULES.items())
    parser = argparse.ArgumentParser("ci/security/run", epilog="\n".join(listed), formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checks", nargs="*", metavar="CHECK", help=f"default: {' '.join(SHORT)}")
    checks = parser.parse_args().checks or SHORT
    if unknown := set(checks) - set(MODULES):
        parser.error(f"no check is called {', '.join(sorted(unknown))}")
    all_passed = True
    with multiprocessing.Pool(AT_ONCE) as pool:
        for line, passed in pool.imap_unordered(run, checks):
            print(line, flush=True)
            all_passed &= passed
    return 0 if all_passed else 1


if __name__ == "__main__":
    sys.exit(main())
