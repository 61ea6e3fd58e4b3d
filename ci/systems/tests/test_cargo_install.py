"""`cargo install --git` for the last commit. Uncommitted changes are not a part of it."""

import json
import shutil
import tempfile
from pathlib import Path

from support import BUILD_SECONDS, CLEAN, ROOT, TARGET, assert_first_record, run, serving


def copy_dependencies(target):
    """A copy, because cargo gives the crates of its checkout the file names of the clone's crates, and would replace them."""
    own_crates = shutil.ignore_patterns("laminarmq*")
    if (TARGET / "release/build").is_dir():
        shutil.copytree(TARGET / "release/build", Path(target, "release/build"), ignore=own_crates)


def test_the_installed_program_serves_a_record(tmp_path):
    # The copy in which ci/all runs is no repository, but refers to that of the clone.
    repository, commit = run("git", "rev-parse", "--absolute-git-dir", "HEAD", cwd=ROOT).splitlines()
    install = ["cargo", "install", "--locked", "--git", Path(repository).as_uri(), "laminarmq-server", "--root", tmp_path]
    with tempfile.TemporaryDirectory() as target:
        copy_dependencies(target)
        run(*install, env={**CLEAN, "CARGO_TARGET_DIR": target}, timeout=BUILD_SECONDS)

    [program] = (tmp_path / "bin").iterdir()
    assert program.name == "laminarmq"
    assert json.loads(run(program, "version", "--json"))["commit"] == commit[:12]
    with serving(program, "serve", "--temp") as address:
        assert_first_record(address, program)
