"""Runs programs that need a Kafka broker at Apache Kafka and at this broker, and compares the outcomes.

A scenario is a module in scenarios/ with a function `observe(bed)`, which yields names and outcomes, and IS_SHORT if it
belongs to the short form. Each name is a row of the table under "Programs that use Kafka" in ci/ecosystem/README.md. If the
outcomes differ, the row has the reason. A scenario that fails at this broker has one row, with its name and the reason.
"""
import argparse
import difflib
import importlib
import os
import re
import sys
import tempfile
import time
import traceback

import compare
from testbed import ROOT, Processes, Testbed, kafka, laminarmq
import common

HERE = os.path.dirname(os.path.abspath(__file__))
PAGE = "ci/ecosystem/README.md"
HEADING = "## Programs that use Kafka"
BROKERS = ("Kafka", "laminarmq")
# The scenario failed before this outcome.
NOT_REACHED = "not reached"


def scenarios():
    names = sorted(name[:-3] for name in os.listdir(f"{HERE}/scenarios") if name.endswith(".py"))
    return {name: importlib.import_module(f"scenarios.{name}") for name in names}


def observe(name, scenario, broker, address, replicas, directory):
    """Runs a scenario at a broker. Returns the outcomes by name."""
    os.makedirs(directory)
    bed = Testbed(directory, address, replicas)
    outcomes, started = {}, time.monotonic()
    try:
        for row, outcome in scenario.observe(bed):
            outcomes[f"{name}: {row}"] = str(outcome)
    except Exception as error:  # pylint: disable=broad-except
        print(f"{name} at {broker} failed: {error}", file=sys.stderr)
        if not isinstance(error, common.Failed):
            traceback.print_exc()
        outcomes[name] = f"failed: {error}"
    finally:
        bed.stop_all()
    print(f"ran {name} at {broker} in {time.monotonic() - started:.0f} s", file=sys.stderr)
    return outcomes


def observe_all(chosen, broker, nodes, directory):
    """Runs the scenarios at one broker. Returns the outcomes by scenario."""
    processes = Processes(directory)
    try:
        address = kafka(processes) if broker == "Kafka" else laminarmq(directory, nodes)
        replicas = 1 if broker == "Kafka" else nodes
        return {name: observe(name, scenario, broker, address, replicas, f"{directory}/{name}")
                for name, scenario in chosen.items()}
    finally:
        processes.stop_all()
        common.kill_all()


def documented():
    """The rows of the table in the documentation: whether the row has a reason for a difference, by name."""
    with open(f"{ROOT}/{PAGE}", encoding="utf-8") as page:
        section = page.read().partition(HEADING)[2].partition("\n#")[0]
    rows = re.findall(r"^\| `([^`]+)` \|.*?\|([^|]*)\|$", section, re.MULTILINE)
    return {name: bool(reason.strip()) for name, reason in rows}


def print_difference(name, there, here):
    print(f"{name}: the outcomes differ")
    lines = difflib.unified_diff(there.splitlines(), here.splitlines(), *BROKERS, lineterm="", n=1)
    for line in list(lines)[:40]:
        print(f"    {line[:300]}")


def findings_of(name, there, here, rows, show_all):
    """Prints what does not match the documentation. Returns the number of such findings."""
    if rows.get(name) and name in here and name not in there:
        if show_all:
            print_difference(name, "", here[name])
        return 0
    findings = 0
    for row in {**there, **here}:
        kafkas, mine = there.get(row, NOT_REACHED), here.get(row, NOT_REACHED)
        if row not in rows:
            print(f"{PAGE}: no row `{row}`")
            findings += 1
        if kafkas != mine:
            findings += not rows.get(row)
            if show_all or not rows.get(row):
                print_difference(row, kafkas, mine)
        elif rows.get(row):
            print(f"{PAGE}: `{row}` has the same outcome as at Kafka now")
            findings += 1
    for row in rows:
        if row.partition(":")[0] == name and row not in there:
            print(f"{PAGE}: `{row}` was not observed")
            findings += 1
    return findings


def arguments_of(known):
    parser = argparse.ArgumentParser(
        prog="ci/ecosystem/run", formatter_class=argparse.RawDescriptionHelpFormatter, epilog="scenarios:\n" + "\n".join(
            f"  {name:12}{scenario.__doc__.splitlines()[0]}" for name, scenario in known.items()))
    parser.add_argument("--short", action="store_true", help="only scenarios that take seconds")
    parser.add_argument("--all", action="store_true", help="also print the differences that have a reason")
    parser.add_argument("--nodes", type=int, default=1, choices=(1, 3), help="nodes of this broker (default: 1)")
    parser.add_argument("--at", choices=BROKERS, help="only print the outcomes at one of the brokers")
    parser.add_argument("scenario", nargs="*", help="default: all")
    arguments = parser.parse_args()
    if unknown := set(arguments.scenario) - set(known):
        parser.error(f"no scenario {', '.join(unknown)}: choose from {', '.join(known)}")
    return arguments


def main():
    known = {"calls": compare, **scenarios()}
    arguments = arguments_of(known)
    chosen = {name: scenario for name, scenario in known.items()
              if name in (arguments.scenario or known) and (scenario.IS_SHORT or not arguments.short)}
    # Has its own brokers, and its own table.
    calls = chosen.pop("calls", None)
    findings = 0
    if calls and not arguments.at:
        findings += calls.main(arguments.all)
    if not chosen:
        return findings
    observed = []
    for broker in [arguments.at] if arguments.at else BROKERS:
        with tempfile.TemporaryDirectory(prefix="ecosystem-", ignore_cleanup_errors=True) as directory:
            observed.append(observe_all(chosen, broker, arguments.nodes, directory))
    if arguments.at:
        for outcomes in observed[0].values():
            for name, outcome in outcomes.items():
                print(f"{name}\n    " + outcome.replace("\n", "\n    "))
        return 0
    rows = documented()
    for name in chosen:
        findings += findings_of(name, observed[0][name], observed[1][name], rows, arguments.all)
    total = sum(len(outcomes) for outcomes in observed[0].values())
    print(f"{total} outcomes compared, {findings} findings")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
