"""The directory outside of the clone that keeps compiled crates, clients, jars and the previous release between runs.

Cargo recognizes unchanged sources by their paths and modification times, and both are new in each clone. So the checks run in a
copy of the clone that stays in the cache, and in which a file is written only if its content has changed.
"""

import fcntl
import os
import shutil
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import IO

# Cargo never deletes what it no longer needs, so a larger cache starts again empty. It does after a run of all steps.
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


@dataclass(frozen=True)
class Workspace:
    tree: Path
    # The variables with which cargo must run there.
    environment: dict[str, str]


def prepare(cache: Path, clone: Path) -> Workspace:
    """Copies the clone into the cache, with its uncommitted changes. The caller holds the lock."""
    tree, target = cache / "tree", cache / "target"
    if target.exists() and (is_too_large(target) or is_from_the_future(target)):
        shutil.rmtree(target)
    target.mkdir(parents=True, exist_ok=True)
    unlink_programs(target)
    copy_changes(clone, tree)
    (tree / ".git").write_text(f"gitdir: {git(clone, 'rev-parse', '--absolute-git-dir')}\n")
    # Without it, the build script would watch the commit of the clone for which it ran last.
    commit = git(clone, "rev-parse", "--short=12", "HEAD")
    # The variable CARGO_INCREMENTAL would apply to the release build too.
    return Workspace(tree, {"CARGO_TARGET_DIR": str(target), "LAMINARMQ_COMMIT": commit, "CARGO_PROFILE_DEV_INCREMENTAL": "true"})


def git(clone: Path, *arguments: str) -> str:
    return os.fsdecode(subprocess.check_output(["git", *arguments], cwd=clone)).removesuffix("\n")


def is_too_large(target: Path) -> bool:
    return int(subprocess.check_output(["du", "-sk", target]).split()[0]) > KIB_MAX


def is_from_the_future(target: Path) -> bool:
    """After the clock was set back, a changed file would look older than its last build."""
    now = time.time()
    builds = (path for profile in ("*", "*/*") for path in target.glob(f"{profile}/build/*/*/fingerprint/dep-*"))
    return any(path.stat().st_mtime > now for path in builds)


def unlink_programs(target: Path) -> None:
    """Cargo leaves a program whose source was deleted. It links the others again, without compiling them."""
    for profile in (units.parent for units in target.glob("*/build")):
        for path in [*profile.glob("*"), *profile.glob("examples/*")]:
            if path.is_file() and os.access(path, os.X_OK):
                path.unlink()


def copy_changes(clone: Path, tree: Path) -> None:
    """The next run completes an interrupted one, because the files are touched before the difference is removed."""
    listed = git(clone, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    wanted = {Path(name) for name in listed if (clone / name).is_file()}
    present = {path.relative_to(tree) for path in tree.rglob("*") if not path.is_dir()} - {Path(".git")}
    scopes = {scope(name, wanted) for name in wanted ^ present if is_found_by_name(name)}
    for name in wanted & present:
        if not scopes.isdisjoint(name.parents):
            (tree / name).touch()
    for name in present - wanted:
        (tree / name).unlink()
    remove_empty_directories(tree)
    for name in wanted:
        source, copy = clone / name, tree / name
        if name not in present or source.read_bytes() != copy.read_bytes():
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.unlink(missing_ok=True)
            shutil.copyfile(source, copy)
        shutil.copymode(source, copy)


def is_found_by_name(name: Path) -> bool:
    """Cargo watches only the files that a build has read. It misses a new `clippy.toml`, or `a/mod.rs` next to `a.rs`."""
    return name.suffix in (".rs", ".toml")


def scope(name: Path, files: set[Path]) -> Path:
    """The directory whose builds the existence of a file can change: one at the top of its package, or the whole package."""
    package = next((parent for parent in name.parents if parent / "Cargo.toml" in files), Path())
    return package if name.parent == package else package / name.relative_to(package).parts[0]


def remove_empty_directories(tree: Path) -> None:
    for path in sorted(tree.rglob("*"), reverse=True):
        if path.is_symlink():
            path.unlink()
        elif path.is_dir() and not any(path.iterdir()):
            path.rmdir()
