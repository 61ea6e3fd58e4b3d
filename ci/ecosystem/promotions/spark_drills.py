"""Spark Structured Streaming with maxOffsetsPerTrigger across a promotion. It keeps its offsets in its own checkpoint."""
# mypy: disable-error-code="import-not-found"

import json
import os
import shlex
import signal
from collections.abc import Iterable
from pathlib import Path

import common
from checker import INPUT, PARTITIONS
from installation import SOURCES, install_jars, install_python
from standby import Standby, create_topic, expect_advice, expect_equal, start_node, wait_for, write_numbers
from testbed import Processes

FIRST, SECOND, LAST = range(120), range(120, 240), range(360, 480)
# One partition gets none of these, so Spark must also cross a gap that no record follows.
THIRD = [number for number in range(240, 360) if number % PARTITIONS]
LIMIT = "maxOffsetsPerTrigger=90"
# More than the lost records, and several batches long.
SMALL_GAP = 150
EMPTY_BATCHES = 5
SETTINGS = {
    "spark.master": "local[2]",
    "spark.ui.enabled": "false",
    "spark.driver.memory": "512m",
    "spark.driver.extraJavaOptions": "-XX:+UseSerialGC -XX:TieredStopAtLevel=1",
}


class Query:
    """The runs of spark/query.py with one checkpoint."""

    def __init__(self, processes: Processes) -> None:
        self.processes, self.python = processes, install_python("spark")
        self.directory = Path(processes.directory, "query")
        (self.directory / "batches").mkdir(parents=True)
        paths = {"spark.driver.extraClassPath": f"{install_jars('spark')}/lib/*", "spark.local.dir": self.directory}
        flags = [f"--conf={name}={value}" for name, value in {**SETTINGS, **paths}.items()]
        self.env = {**os.environ, "SPARK_LOCAL_IP": "127.0.0.1", "PYSPARK_SUBMIT_ARGS": shlex.join([*flags, "pyspark-shell"])}

    def command(self, address: str, *options: str) -> list[str | Path]:
        return [self.python, SOURCES / "spark/query.py", address, INPUT, self.directory, *options]

    def batches(self) -> list[list[int]]:
        files = sorted(self.directory.glob("batches/*"), key=lambda file: int(file.name))
        return [json.loads(file.read_bytes()) for file in files]

    def catch_up(self, address: str, *options: str) -> None:
        self.processes.run("spark", self.command(address, *options), env=self.env)

    def run_batches(self, address: str, count: int) -> None:
        total = len(self.batches()) + count
        process = self.processes.start("spark", self.command(address, LIMIT), env=self.env)
        wait_for(f"{count} batches are done", lambda: len(self.batches()) >= total, self.processes, "spark", process)
        self.processes.stop(process, signal.SIGKILL)

    def expect(self, *parts: Iterable[int]) -> None:
        found = sorted(number for batch in self.batches() for number in batch)
        expect_equal("the output of Spark", found, [number for numbers in parts for number in numbers])


def begin(processes: Processes) -> tuple[common.Node, Standby, Query]:
    query, source = Query(processes), start_node(processes, "source")
    create_topic(source.address, INPUT)
    standby = Standby(processes, source.address)
    write_numbers(source.address, FIRST)
    standby.wait_for_copies(INPUT)
    return source, standby, query


def lose_source(processes: Processes) -> tuple[Standby, Query]:
    """Spark has read records that the standby lacks, so its offsets will be inside the gap."""
    source, standby, query = begin(processes)
    standby.stop_mirror()
    write_numbers(source.address, SECOND)
    query.catch_up(source.address, LIMIT)
    query.expect(FIRST, SECOND)
    source.stop(signal.SIGKILL)
    return standby, query


def planned(processes: Processes) -> None:
    source, standby, query = begin(processes)
    query.catch_up(source.address, LIMIT)
    query.expect(FIRST)
    write_numbers(source.address, SECOND)
    standby.promote()
    source.stop()

    write_numbers(standby.address, THIRD)
    query.catch_up(standby.address, LIMIT)
    query.expect(FIRST, SECOND, THIRD)


def forced(processes: Processes) -> None:
    standby, query = lose_source(processes)
    output = standby.promote_by_force()
    expect_advice(output, "Spark with maxOffsetsPerTrigger")
    expect_advice(output, "run it once without that limit")
    expect_advice(output, "--offset-gap COUNT")

    write_numbers(standby.address, THIRD)
    query.run_batches(standby.address, EMPTY_BATCHES)
    query.expect(FIRST, SECOND)

    query.catch_up(standby.address)
    query.expect(FIRST, SECOND, THIRD)
    write_numbers(standby.address, LAST)
    query.catch_up(standby.address, LIMIT)
    query.expect(FIRST, SECOND, THIRD, LAST)


def forced_with_small_gap(processes: Processes) -> None:
    standby, query = lose_source(processes)
    expect_advice(standby.promote_by_force("--offset-gap", str(SMALL_GAP)), "must exceed the number of lost records")

    write_numbers(standby.address, THIRD)
    query.catch_up(standby.address, LIMIT)
    query.expect(FIRST, SECOND, THIRD)
