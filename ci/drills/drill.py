#!/usr/bin/env python3
"""Runs the drills of this directory, all at once: see run."""
import argparse
import multiprocessing
import sys
import tempfile
import time

import backup
import backup_points
import common
import journal
import membership
import migration
import queue_kills
import queue_storage
import recover
import restore
import tiering
import transfer
import upgrade

DRILLS = {"transfer": transfer.main, "file-backup": backup.main, "recover": recover.main, "restart": upgrade.restart,
          "membership": membership.main, "journal": journal.main, "queue-kills": queue_kills.main,
          "queue-storage": queue_storage.main, "migration": migration.main, "restore": restore.main,
          "backup": backup_points.main, "tiering": tiering.main, "upgrade": upgrade.main, "refusal": journal.refusal}
# The migration needs a Kafka, the restores take minutes, and the last two need the previous release.
DEFAULT = [name for name in DRILLS if name not in ("migration", "restore", "backup", "tiering", "upgrade", "refusal")]


def drill(task):
    """Runs one drill in its own process; returns its name, result and duration, and whether it passed."""
    name, options = task
    started = time.monotonic()
    with tempfile.TemporaryDirectory(prefix=f"drill-{name}-") as directory:
        try:
            try:
                result, passed = DRILLS[name](directory, **options), True
            finally:
                common.kill_all()
        except (common.Failed, AssertionError) as failure:
            result, passed = f"FAILED: {failure}", False
    return name, result, time.monotonic() - started, passed


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drills", nargs="*", metavar="DRILL", help=f"of {', '.join(DRILLS)} [default: all but the last six]")
    parser.add_argument("--records", type=int, help="records of the transfer")
    parser.add_argument("--faults", type=int, help="changes of the membership, each with a fault")
    parser.add_argument("--backups", type=int, help="backups to restore, with each method in turn")
    parser.add_argument("--jobs", type=int, help="jobs of queue-kills")
    parser.add_argument("--kills", type=int, help="brokers and workers to kill meanwhile")
    parser.add_argument("--nodes", type=int, choices=[1, 3], help="brokers of queue-kills, backup and tiering")
    parser.add_argument("--server", choices=tiering.SERVERS, help="the S3 server of tiering [default: each]")
    parser.add_argument("--store", help="the URL of a bucket for backup, with the variables AWS_* [default: a directory]")
    parser.add_argument("--seed", type=int, help="chooses these faults, and the pauses before backups and restores")
    arguments = parser.parse_args()
    if unknown := set(arguments.drills) - set(DRILLS):
        parser.error(f"no drill is called {', '.join(unknown)}")
    options = {"transfer": ["records"], "membership": ["faults", "seed"], "restore": ["backups", "seed"],
               "queue-kills": ["jobs", "kills", "nodes", "seed"], "backup": ["nodes", "seed", "store"],
               "tiering": ["nodes", "seed", "server"]}
    tasks = [(name, {key: value for key in options.get(name, []) if (value := getattr(arguments, key))})
             for name in arguments.drills or DEFAULT]
    all_passed = True
    with multiprocessing.Pool(len(tasks)) as pool:
        for name, result, seconds, passed in pool.imap_unordered(drill, tasks):
            print(f"{name}: {result} ({seconds:.1f} s)", flush=True)
            all_passed = all_passed and passed
    return 0 if all_passed else 1


if __name__ == "__main__":
    sys.exit(main())
