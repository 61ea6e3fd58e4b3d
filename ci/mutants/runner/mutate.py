"""Applies mutants to source code: one alone, or many behind a switch that is read at run time (mutant schemata)."""

from collections import defaultdict
from dataclasses import dataclass
from itertools import combinations
from pathlib import Path

from . import MutantError
from .catalog import Edit, Mutant
from .rust import Code, Function, Span, replace
from .workspace import Package, Workspace

# Not LAMINARMQ_*: tests remove those variables from the processes that they start.
SWITCH = "ACTIVE_MUTANT"

# Uses getenv, because std::env allocates and some tests count allocations.
_READ_SWITCH = f"""
#[allow(unsafe_code)]
fn active_mutant() -> &'static [u8] {{
    unsafe extern "C" {{
        fn getenv(name: *const ::std::ffi::c_char) -> *const ::std::ffi::c_char;
    }}
    static NAME: ::std::sync::OnceLock<&[u8]> = ::std::sync::OnceLock::new();
    NAME.get_or_init(|| unsafe {{
        let value = getenv(c"{SWITCH}".as_ptr());
        if value.is_null() {{ &[] }} else {{ ::std::ffi::CStr::from_ptr(value).to_bytes() }}
    }})
}}
"""


@dataclass(frozen=True)
class Change:
    """An edit whose place has been found."""

    file: Path
    source: str
    span: Span
    text: str
    function: Function | None


@dataclass(frozen=True)
class Defect:
    mutant: Mutant
    changes: list[Change]

    @property
    def needs_own_build(self) -> bool:
        return self.mutant.own_build or not all(each.function and each.function.can_have_two_bodies for each in self.changes)


def locate(workspace: Workspace, mutant: Mutant) -> Defect:
    changes = [_locate(workspace.package(mutant.crate), edit) for edit in mutant.edits]
    for one, other in combinations(changes, 2):
        if one.file == other.file and one.span.start < other.span.end and other.span.start < one.span.end:
            raise MutantError("two edits overlap")
    return Defect(mutant, changes)


def _locate(package: Package, edit: Edit) -> Change:
    pattern = Code(edit.find)
    if pattern.words == Code(edit.replace).words:
        raise MutantError(f"the replacement of `{edit.find}` changes nothing")
    found = []
    for file, code in package.production_code.items():
        if edit.function and f"fn {edit.function}" not in code.text:
            continue
        for span in code.find(pattern):
            functions = code.functions_around(span)
            if not edit.function or any(function.name == edit.function for function in functions):
                found.append(Change(file, package.sources[file], span, edit.replace, functions[0] if functions else None))
    if len(found) != 1:
        scope = f"fn {edit.function} of {package.name}" if edit.function else package.name
        places = "".join(f"\n        {each.file}:{len(each.source[: each.span.end].splitlines())}" for each in found)
        raise MutantError(f"`{edit.find}` occurs {len(found)} times in {scope}{places}")
    return found[0]


def alone(defect: Defect) -> dict[Path, str]:
    """Returns the changed files, in which the defect is always active."""
    sources = {change.file: change.source for change in defect.changes}
    return {
        file: replace(source, [(change.span, change.text) for change in defect.changes if change.file == file])
        for file, source in sources.items()
    }


def switched(defects: list[Defect]) -> dict[Path, str]:
    """Returns the changed files, in which each affected function has one body per defect and its original body."""
    sources: dict[Path, str] = {}
    bodies: dict[Path, dict[Span, dict[str, list[Change]]]] = defaultdict(lambda: defaultdict(lambda: defaultdict(list)))
    for defect in defects:
        for change in defect.changes:
            assert change.function, "other defects need their own build"
            sources[change.file] = change.source
            bodies[change.file][change.function.body][defect.mutant.name].append(change)
    return {
        file: replace(source, [(body, _switch(source, body, variants)) for body, variants in bodies[file].items()])
        for file, source in sources.items()
    }


def _switch(source: str, body: Span, variants: dict[str, list[Change]]) -> str:
    original = source[body.start : body.end]
    text = _READ_SWITCH
    for name, changes in variants.items():
        edits = [(Span(change.span.start - body.start, change.span.end - body.start), change.text) for change in changes]
        text += f'if active_mutant() == b"{name}" {{{replace(original, edits)}}} else '
    return f"{text}{{{original}}}\n"
