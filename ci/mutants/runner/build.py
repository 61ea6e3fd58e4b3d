"""Compiles test programs in a copy of the source tree."""

import fcntl
import json
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import MutantError
from .catalog import Test
from .workspace import Package, Target, Workspace

SIMULATOR = "laminarmq-sim"
# With --workspace, the dependencies have the same features for any selection of mutants.
# Optimization takes longer than it saves, because only a few tests run.
WORKSPACE_ARGUMENTS = ["--workspace", "--exclude", SIMULATOR, "--config", "profile.dev.package.laminarmq-kafka.opt-level=0"]
# Without optimization, the tests of the simulator come close to the time limit.
SIMULATOR_ARGUMENTS = ["--package", SIMULATOR, "--profile", "sim"]


@dataclass(frozen=True)
class Program:
    package: Package
    executable: str
    tests: list[str]


@dataclass(frozen=True)
class Build:
    tree: Path
    programs: list[Program]
    environment: dict[str, str]


class Builder:
    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        directory = workspace.target_directory / "mutants"
        # Cargo reports the paths of sources without symbolic links.
        self.tree = (directory / "tree").resolve()
        # A separate target directory, because cargo could confuse the artifacts of a mutant with those of the workspace.
        self.target = directory / "target"
        self.tree.mkdir(parents=True, exist_ok=True)
        # Two runs would overwrite each other's tree. The lock ends with the process.
        self._lock = (directory / "lock").open("w")
        fcntl.flock(self._lock, fcntl.LOCK_EX)
        for profile_directory in ("debug", "sim"):
            self._copy_dependencies(profile_directory)

    def build(self, changed: dict[Path, str], tests: set[Test]) -> Build:
        """Compiles the programs that contain the tests. The result is valid until the next build."""
        targets = self.prepare(changed, tests)
        # LAMINARMQ_BIN would point the tests at a binary without the defects.
        environment = {name: value for name, value in os.environ.items() if name != "LAMINARMQ_BIN"}
        environment["CARGO_TARGET_DIR"] = str(self.target)
        messages = []
        if any(test.package != SIMULATOR for test in tests):
            messages += self._compile(WORKSPACE_ARGUMENTS, environment)
        if any(test.package == SIMULATOR for test in tests):
            messages += self._compile(SIMULATOR_ARGUMENTS, environment)

        packages = {self.tree / target.main_file: package for target, package in targets.items()}
        programs = []
        for artifact in (each for each in messages if each.get("executable")):
            package = packages.get(Path(artifact["target"]["src_path"]))
            if artifact["profile"]["test"] and package:
                programs.append(Program(package, artifact["executable"], _list_tests(artifact["executable"])))
            elif not artifact["profile"]["test"] and artifact["target"]["name"] == "laminarmq":
                environment["LAMINARMQ_BIN"] = artifact["executable"]
        return Build(self.tree, programs, environment)

    def _compile(self, arguments: list[str], environment: dict[str, str]) -> list[dict[str, Any]]:
        """Returns the messages of cargo."""
        command = ["cargo", "test", "--tests", "--no-run", "--locked", "--message-format=json", *arguments]
        done = subprocess.run(command, cwd=self.tree, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        messages = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
        if done.returncode != 0:
            diagnostics = [each["message"] for each in messages if each["reason"] == "compiler-message"]
            errors = "".join(each["rendered"] for each in diagnostics if each["level"] == "error")
            raise MutantError(f"the code in {self.tree} does not compile:\n{errors or done.stderr}")
        return messages

    def prepare(self, changed: dict[Path, str], tests: set[Test]) -> dict[Target, Package]:
        """Updates the copy, without the code that the tests do not need. Returns their programs."""
        workspace = self.workspace
        targets = {
            target: workspace.package(test.package)
            for test in tests
            for target in workspace.package(test.package).programs_with(test)
        }
        needed = workspace.with_dependencies({test.package for test in tests})
        # The end-to-end tests start the binary without depending on its package.
        if "laminarmq-e2e" in needed:
            needed = workspace.with_dependencies(needed | {"laminarmq-server"})
        contents = {file: (workspace.root / file).read_bytes() for file in workspace.files()}
        contents |= {file: text.encode() for file, text in changed.items()}
        for package in workspace.packages.values():
            for target in package.targets:
                if target in targets or target.kind not in ("lib", "bin", "test"):
                    continue
                if package.name in needed and target.kind != "test":
                    contents[target.main_file] = b"#![cfg(not(test))] " + contents[target.main_file]
                else:
                    contents[target.main_file] = b"fn main() {}\n"
        self._write(contents)
        return targets

    def _write(self, contents: dict[Path, bytes]) -> None:
        """Writes only files that differ, so that cargo compiles exactly what has changed."""
        for copy in list(self.tree.rglob("*")):
            if copy.is_file() and copy.relative_to(self.tree) not in contents:
                copy.unlink()
        for file, content in contents.items():
            copy = self.tree / file
            if not copy.is_file() or copy.read_bytes() != content:
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_bytes(content)
                shutil.copymode(self.workspace.root / file, copy)

    def _copy_dependencies(self, profile_directory: str) -> None:
        """Copies the compiled dependencies of the workspace. Cargo checks their fingerprints, so a stale one only costs time."""
        source = self.workspace.target_directory / profile_directory
        destination = self.target / profile_directory
        if not (source / "build").is_dir():
            return
        # Cargo holds this lock while it writes artifacts.
        with (source / ".cargo-build-lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH)
            for unit in source.glob("build/*/*"):
                copy = destination / unit.relative_to(source)
                if unit.parent.name in self.workspace.packages or copy.exists():
                    continue
                # No hard links, because cargo overwrites some files in place. An interrupted copy must not count as complete.
                partial = destination / "partial-copy"
                shutil.rmtree(partial, ignore_errors=True)
                shutil.copytree(unit, partial, symlinks=True)
                copy.parent.mkdir(parents=True, exist_ok=True)
                partial.rename(copy)


def _list_tests(executable: str) -> list[str]:
    listing = subprocess.run([executable, "--list"], check=True, stdout=subprocess.PIPE, text=True).stdout
    return [line.removesuffix(": test") for line in listing.splitlines() if line.endswith(": test")]
