"""The directory outside of the clone that keeps compiled dependencies, clients, jars and earlier releases between runs."""

import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import IO

from . import ROOT

# Cargo never deletes what it no longer needs, so a larger cache starts again empty. A full one has about a quarter of this.
KIB_MAX = 30 << 20


def directory() -> Path:
    caches = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return Path(os.environ.get("CI_CACHE_DIR") or caches / "laminarmq-ci").resolve()


def lock(cache: Path) -> IO[str]:
    """Waits for other runs, which would overwrite the programs under test. The lock lasts while the result is open."""
    cache.mkdir(parents=True, exist_ok=True)
    file = (cache / "lock").open("w")
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        print(f"waiting for another run that uses {cache}; CI_CACHE_DIR names another directory", file=sys.stderr)
        fcntl.flock(file, fcntl.LOCK_EX)
    return file


def prepare(cache: Path) -> Path:
    """Returns the target directory for this clone."""
    target = cache / "target"
    if target.exists() and int(subprocess.check_output(["du", "-sk", target]).split()[0]) > KIB_MAX:
        shutil.rmtree(target)
    target.mkdir(exist_ok=True)
    owner = target / "clone"
    if owner.exists() and owner.read_text() != str(ROOT):
        touch_sources()
    owner.write_text(str(ROOT))
    return target


def touch_sources() -> None:
    """Cargo compares modification times, and would take what another clone has built since for a build of this one."""
    names = subprocess.check_output(["git", "ls-files", "-z", "*.rs"], cwd=ROOT, text=True)
    for name in filter(None, names.split("\0")):
        if (ROOT / name).exists():
            (ROOT / name).touch()
