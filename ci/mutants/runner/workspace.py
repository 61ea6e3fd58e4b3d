"""The packages of the workspace, with their sources and test programs. Paths are relative to the root."""

import json
import re
import subprocess
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from . import MutantError
from .catalog import Test
from .rust import Code, production_part

_TEST_FUNCTION = re.compile(r"#\[(?:\w+::)?test\b[^\]]*\]\s*(?:(?:#\[[^\]]*\]|//.*)\s*)*(?:async\s+)?fn\s+(\w+)")


@dataclass(frozen=True)
class Target:
    name: str
    kind: str
    main_file: Path


@dataclass
class Package:
    root: Path
    name: str
    version: str
    directory: Path
    targets: list[Target]
    dependencies: set[str]

    def is_test_code(self, file: Path) -> bool:
        pattern = rf"{re.escape(str(self.directory))}/(tests/|src/test_util/|src/.*tests)"
        return re.match(pattern, str(file)) is not None

    @cached_property
    def sources(self) -> dict[Path, str]:
        files = [file for part in ("src", "tests") for file in sorted((self.root / self.directory / part).rglob("*.rs"))]
        return {file.relative_to(self.root): file.read_text() for file in files}

    @cached_property
    def production_code(self) -> dict[Path, Code]:
        return {file: Code(production_part(text)) for file, text in self.sources.items() if not self.is_test_code(file)}

    @cached_property
    def _test_functions(self) -> list[tuple[str, Path]]:
        return [(name, file) for file, text in self.sources.items() for name in _TEST_FUNCTION.findall(text)]

    def programs_with(self, test: Test) -> set[Target]:
        """Returns the test programs that may contain the test. Only a compiled program knows the full paths of its tests."""
        *modules, function = test.suffix.split("::")
        files = [file for name, file in self._test_functions if name == function]
        if not files:
            raise MutantError(f"{self.name} has no test {function}")
        if len(files) > 1 and not modules:
            raise MutantError(f"{self.name} has {len(files)} tests {function}; add the name of the module")
        return {target for file in files for target in self._programs_of(file)}

    def _programs_of(self, file: Path) -> list[Target]:
        if file.is_relative_to(self.directory / "src"):
            return [target for target in self.targets if target.kind in ("lib", "bin")]
        programs = [target for target in self.targets if target.kind == "test"]
        name = Path(file.relative_to(self.directory).parts[1]).stem
        return [target for target in programs if target.name == name] or programs


class Workspace:
    def __init__(self, root: Path) -> None:
        self.root = root
        metadata = json.loads(self.output("cargo", "metadata", "--no-deps", "--locked", "--format-version", "1"))
        self.target_directory = Path(metadata["target_directory"])
        self.packages = {
            package["name"]: Package(
                root,
                package["name"],
                package["version"],
                Path(package["manifest_path"]).parent.relative_to(root),
                [Target(each["name"], each["kind"][0], Path(each["src_path"]).relative_to(root)) for each in package["targets"]],
                {dependency["name"] for dependency in package["dependencies"] if "path" in dependency},
            )
            for package in metadata["packages"]
        }

    def package(self, name: str) -> Package:
        if name not in self.packages:
            raise MutantError(f"the workspace has no package {name}")
        return self.packages[name]

    def with_dependencies(self, names: set[str]) -> set[str]:
        more = names.union(*(self.package(name).dependencies for name in names))
        return names if more == names else self.with_dependencies(more)

    def files(self) -> list[Path]:
        """Returns the files that git does not ignore, including uncommitted ones."""
        names = self.output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
        return [Path(name) for name in names if (self.root / name).is_file()]

    def output(self, *command: str) -> str:
        done = subprocess.run(command, cwd=self.root, stdout=subprocess.PIPE, text=True)
        if done.returncode != 0:
            raise MutantError(f"{' '.join(command)} failed")
        return done.stdout
