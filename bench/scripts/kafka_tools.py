"""Runs the performance tests of Apache Kafka as users do: a new process for each run, with its default settings."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from processes import Failed, run

# A round lasts about a second for this many records.
RECORDS_PER_SECOND = 100_000
ROUND_TRIPS_PER_SECOND = 200
# The part of its records with which the producer warms up its JVM.
WARM_UP_PART = 0.4


@dataclass(frozen=True)
class Result:
    records: int
    # The time for all records at the rate that the program has measured, without its start.
    seconds: float
    # Microseconds by percentile. The programs report whole milliseconds.
    latency_us: dict[str, float] | None = None


@dataclass(frozen=True)
class Tools:
    java: Sequence[str]
    address: str
    topic: str

    def output(self, program: str, *arguments: object) -> str:
        # The heap of Kafka's scripts.
        command = [*self.java, "-Xmx512m", f"org.apache.kafka.tools.{program}"]
        return str(run(*command, "--bootstrap-server", self.address, "--topic", self.topic, *arguments))

    def producer(self, records: int, size: int) -> Result:
        """`kafka-producer-perf-test.sh`, without a limit of the rate. Rate and latency are those after its warm-up."""
        warm_up = int(records * WARM_UP_PART)
        counts = ["--num-records", records, "--warmup-records", warm_up]
        text = self.output("ProducerPerformance", *counts, "--record-size", size, "--throughput", -1)
        row = r"(\d+) steady state records sent, ([\d.]+) .* (\d+) ms 50th.* (\d+) ms 99th, (\d+) ms 99.9th"
        sent, rate, *latencies = numbers(row, text)
        return checked(records, Result(warm_up + int(sent), records / rate, percentiles(latencies)))

    def consumer(self, records: int) -> Result:
        """`kafka-consumer-perf-test.sh`, without the time in which it joins its group: Kafka delays that by three seconds."""
        text = self.output("ConsumerPerformance", "--num-records", records)
        # The test prints its header at the start and its row at the end, with warnings between them.
        if not (table := re.search(r"^(start\.time, .*)$(?s:.*)^(\d{4}-.*)$", text, re.MULTILINE)):
            raise Failed(f"a performance test of Kafka printed no result: {text[-1000:]}")
        header, row = table.groups()
        cells = dict(zip(header.split(", "), row.split(", "), strict=True))
        return checked(records, Result(int(cells["data.consumed.in.nMsg"]), int(cells["fetch.time.ms"]) / 1000))

    def latency(self, records: int, size: int) -> Result:
        """`kafka-e2e-latency.sh`, which sends a record once it has received and compared the previous one."""
        text = self.output("EndToEndLatency", "--num-records", records, "--producer-acks", "all", "--record-size", size)
        mean_ms, *latencies = numbers(r"Avg latency: ([\d.]+) ms\s+.*50th = (\d+), 99th = (\d+), 99.9th = (\d+)", text)
        return Result(records, records * mean_ms / 1000, percentiles(latencies))


def numbers(pattern: str, text: str) -> list[float]:
    if not (found := re.search(pattern, text)):
        raise Failed(f"a performance test of Kafka printed no result: {text[-1000:]}")
    return [float(number) for number in found.groups()]


def percentiles(milliseconds: list[float]) -> dict[str, float]:
    return {name: value * 1000 for name, value in zip(("p50", "p99", "p99.9"), milliseconds, strict=True)}


def checked(records: int, result: Result) -> Result:
    if result.records != records:
        raise Failed(f"a performance test of Kafka has completed {result.records} of {records} records")
    return result
