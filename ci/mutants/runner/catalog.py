"""Reads the mutants from the TOML files."""

import re
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import MutantError


@dataclass(frozen=True)
class Edit:
    find: str
    replace: str
    function: str | None = None


@dataclass(frozen=True, order=True)
class Test:
    package: str
    suffix: str

    def matches(self, path: str) -> bool:
        return f"::{path}".endswith(f"::{self.suffix}")


@dataclass(frozen=True)
class Mutant:
    name: str
    crate: str
    test: Test
    edits: tuple[Edit, ...]
    own_build: bool


def load(directory: Path) -> dict[str, Mutant]:
    """Returns all mutants, sorted by name."""
    mutants: dict[str, Mutant] = {}
    for file in sorted(directory.glob("*.toml")):
        try:
            for name, table in tomllib.loads(file.read_text()).items():
                if name in mutants:
                    raise MutantError(f"{name}: another file has the same name")
                mutants[name] = _mutant(name, table)
        except (tomllib.TOMLDecodeError, MutantError) as error:
            raise MutantError(f"{file.name}: {error}") from error
    if not mutants:
        raise MutantError(f"{directory} has no mutants")
    return dict(sorted(mutants.items()))


def _mutant(name: str, value: object) -> Mutant:
    # The name becomes a byte string in Rust code.
    if not re.fullmatch(r"[a-z0-9-]+", name):
        raise MutantError(f"{name}: a name consists of lower-case letters, digits and hyphens")
    table = _table(name, value, {"breaks": str, "crate": str, "test": str, "edit": list}, {"package": str, "own_build": bool})
    edits = tuple(Edit(**_table(name, edit, {"find": str, "replace": str}, {"function": str})) for edit in table["edit"])
    if not edits:
        raise MutantError(f"{name}: at least one edit is needed")
    test = Test(table.get("package", table["crate"]), table["test"])
    return Mutant(name, table["crate"], test, edits, table.get("own_build", False))


def _table(name: str, value: object, required: dict[str, type], optional: dict[str, type]) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise MutantError(f"{name}: expected a table")
    if missing := required.keys() - value.keys():
        raise MutantError(f"{name}: missing keys: {', '.join(sorted(missing))}")
    types = required | optional
    for key, item in value.items():
        if key not in types:
            raise MutantError(f"{name}: unknown key {key}")
        if not isinstance(item, types[key]):
            raise MutantError(f"{name}: {key} must be a {types[key].__name__}")
    return value
