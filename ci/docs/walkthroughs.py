#!/usr/bin/env python3
"""Runs the tutorial and the README as they are written, each in one shell and in an empty directory.

    ci/docs/walkthroughs.py [PAGE...]      LAMINARMQ_BIN names the binary (target/debug/laminarmq)

Each page has a network namespace, so that it can use the default ports. That needs root or user namespaces.

- In a block marked `console`, lines that begin with `$` are commands. Each must print the lines that follow it, in which `...`
  stands for any text, or alone for any lines. It must fail if they have an error, and succeed otherwise.
- A block whose first line is a comment with a file name is saved as that file.
- Indented commands must succeed. One that starts a broker stands for a second terminal, in which it replaces the previous broker.
"""

import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))
from tests.harness import panics  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
BINARY = Path(os.environ.get("LAMINARMQ_BIN", ROOT / "target/debug/laminarmq")).resolve()
PAGES = ["docs/tutorial.md", "README.md"]
# Seconds after which a page counts as hung.
LIMIT_SECONDS = 600
BLOCK_OR_COMMAND = re.compile(r"^```(?P<language>\w*)\n(?P<block>.*?)^```$|^    (?P<command>\S[^\n]*)$", re.MULTILINE | re.DOTALL)
# The shell reports a killed job during some later command.
JOB_NOTICE = re.compile(r"^\S+: line \d+: +\d+ Killed .*\n", re.MULTILINE)
REPLACE_BROKER = """[ -z "$other_terminal" ] || {{ kill $other_terminal; wait $other_terminal; cat terminal.log >> earlier.log; }}
: > terminal.log
{command} >> terminal.log 2>&1 &
other_terminal=$!
while ! grep -q '^ready ' terminal.log && kill -0 $other_terminal; do sleep 0.1; done
grep -q '^ready ' terminal.log || {{ cat terminal.log; false; }}"""


@dataclass(frozen=True)
class Step:
    command: str
    # None: the page does not show the output.
    shown: list[str] | None = None

    def expects_failure(self) -> bool:
        return any(line.startswith("error:") for line in self.shown or [])

    def accepts(self, output: str) -> bool:
        patterns = (
            r"(?:.*\n)*" if line == "..." else re.escape(line).replace(r"\.\.\.", ".*") + "\n" for line in self.shown or []
        )
        return self.shown is None or re.fullmatch("".join(patterns), JOB_NOTICE.sub("", output)) is not None


def steps_of(page: str) -> Iterator[Step]:
    for found in BLOCK_OR_COMMAND.finditer(page):
        if found["command"]:
            yield from indented_step(found["command"])
        elif found["language"] == "console":
            for part in re.split(r"^\$ ", found["block"], flags=re.MULTILINE)[1:]:
                command, *shown = part.splitlines()
                yield Step(command, shown)
        elif name := re.match(r"# ([\w-]+\.\w+)\n", found["block"]):
            yield Step(f"printf %s {shlex.quote(found['block'])} > {name[1]}")


def indented_step(line: str) -> Iterator[Step]:
    """The binary is built already, and ci/docs/check.py checks the other commands of cargo."""
    command = re.sub(r"\s{2,}#.*", "", line).replace("cargo run -- ", "laminarmq ")
    if command.startswith("laminarmq serve"):
        yield Step(REPLACE_BROKER.format(command=command))
    elif not command.startswith("cargo "):
        yield Step(command)


def download_client() -> Path:
    """pip cannot reach its index from the namespace. Returns a directory with the package of the tutorial."""
    requirement = (ROOT / "examples/clients/python/requirements.txt").read_text().strip()
    wheels = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "tutorial" / requirement
    if not any(wheels.glob("*.whl")):
        python = subprocess.check_output([ROOT / "ci/clients/run", "--python"], text=True).splitlines()[-1]
        subprocess.run([python, "-m", "pip", "download", "--quiet", "--dest", wheels, requirement], check=True)
    return wheels


def run(steps: list[Step], home: Path, wheels: Path) -> None:
    """Leaves the output and the exit status of each step in `home`. The end of the shell ends all its processes."""
    for name in "bin", "work":
        (home / name).mkdir()
    (home / "bin/laminarmq").symlink_to(BINARY)
    script = "".join(f"{{ {step.command}\n}} >../{n}.output 2>&1; echo $? >../{n}.status\n" for n, step in enumerate(steps))
    (home / "script").write_text(f"set -o pipefail\nip link set lo up\n{script}")
    variables = {name: value for name, value in os.environ.items() if not name.startswith("LAMINARMQ_")}
    variables |= {"PATH": f"{home}/bin:{os.environ['PATH']}:/usr/sbin", "XDG_CONFIG_HOME": str(home)}
    # A secured broker tells local commands how to log in at its port, which the other page uses too.
    variables["XDG_STATE_HOME"] = str(home)
    variables |= {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(wheels), "no_proxy": "*"}
    unshare = ["unshare", *(["--map-root-user"] if os.getuid() else []), "--net", "--pid", "--mount-proc", "--kill-child"]
    command = ["timeout", "--signal=KILL", str(LIMIT_SECONDS), *unshare, "bash", "../script"]
    subprocess.run(command, cwd=home / "work", env=variables, stdin=subprocess.DEVNULL, capture_output=True, check=False)


def fault_of(step: Step, home: Path, number: int) -> str | None:
    output, status = (home / f"{number}.{kind}" for kind in ("output", "status"))
    printed = output.read_text() if output.exists() else ""
    if not status.exists():
        return f"did not end, after printing:\n{printed}"
    code = int(status.read_text())
    if (code != 0) != step.expects_failure():
        return f"exited with {code}:\n{printed}"
    return None if step.accepts(printed) else f"printed other text than the page shows:\n{printed}"


def passes(page: str, wheels: Path) -> bool:
    steps = list(steps_of((ROOT / page).read_text()))
    with tempfile.TemporaryDirectory() as directory:
        run(steps, Path(directory), wheels)
        for number, step in enumerate(steps):
            if fault := fault_of(step, Path(directory), number):
                print(f"{page}: `{step.command}` {fault}", file=sys.stderr)
                return False
        # A broker in the background logs to a file, or to the output of the command that has started it.
        for log in [*Path(directory).glob("*.output"), *Path(directory).glob("work/*.log")]:
            panics.check(log.read_text(errors="replace"), f"{page}: {log.name}")
    print(f"{page}: {len(steps)} steps passed")
    return bool(steps)


def main() -> int:
    subprocess.run([ROOT / "ci/deps", "ip", "kcat", "curl", "openssl"], check=True)
    wheels = download_client()
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda page: passes(page, wheels), sys.argv[1:] or PAGES))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
