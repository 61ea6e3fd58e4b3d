"""Builds and runs the program in bench/rivals, which compares the library with other crates, and reads its table."""

import re
import subprocess

from processes import ROOT, TARGET, Failed
from published import Results

PROGRAM = f"{TARGET}/release/laminarmq-rivals"
FLAGS = ["--values", "100,2000", "--seconds", "0.5"]
TRIAL_FLAGS = ["--values", "100", "--seconds", "0.05", "--pairs", "1"]
# The name of the run, the bytes of a value, and the subjects.
ROW = re.compile(r"^\| (.+) \| (\d+) \| (.+) \|$", re.MULTILINE)
# The name, which may contain commas, thousands of records a second, and how many times faster the first subject is.
SUBJECT = re.compile(r"(?:^|, )(.+?) ([\d.]+) \(([\d.]+)\)")


def build() -> None:
    command = ["cargo", "build", "--release", "--locked", "--target-dir", TARGET]
    subprocess.run(command, cwd=f"{ROOT}/bench/rivals", check=True)


def parse(table: str) -> Results:
    return {
        f"{run}, {value_bytes} bytes": {
            name: [{"rate": float(rate), "ratio": float(ratio)}] for name, rate, ratio in SUBJECT.findall(subjects)
        }
        for run, value_bytes, subjects in ROW.findall(table)
    }


def measure(comparisons: list[str], is_trial: bool) -> Results:
    results: Results = {}
    for comparison in comparisons:
        table = subprocess.check_output([PROGRAM, comparison, "--dir", TARGET, *(TRIAL_FLAGS if is_trial else FLAGS)], text=True)
        print(table, end="", flush=True)
        if not (rows := parse(table)):
            raise Failed(f"bench/rivals has printed no row for '{comparison}'")
        results |= rows
    return results
