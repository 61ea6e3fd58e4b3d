"""The sections of the manual that bench/run writes: their loads, and their text."""

import statistics
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from queue_systems import SYSTEMS
from rounds import Figures, number
from systems import PERCENTILES

# The rounds of each system.
Rounds = dict[str, list[Figures]]
# By the name of the load.
Results = dict[str, Rounds]

THROUGHPUT_LOADS = [
    "100-small-r1",
    "1000-small-r1",
    "100-medium-r1",
    "kafka-producer-r1",
    "kafka-consumer-r1",
    "100-small-sync-r1",
    "100-small-os-r1",
]
REPLICATED_LOADS = ["100-small-r3", "kafka-consumer-r3"]
FIXED_RATE_LOADS = ["500-steady-r1", "12-expiring-r1"]
LONE_LOAD = "lone-sync"
# With the workers, and the jobs that each one holds.
QUEUE_LOADS = {"1-single": (1, 1), "16-single": (16, 1), "256-single": (256, 1), "16-batches": (16, 100)}
SINGLE_JOB_LOADS = {load: workers for load, (workers, held) in QUEUE_LOADS.items() if held == 1}
# The names in bench/queues, and in the manual.
SYNCED_QUEUES = {"laminarmq": "laminarmq", "nats-sync": "NATS", "rabbitmq": "RabbitMQ"}
CELERY_LOAD, CELERY_PEERS = "celery", {"redis": "Redis", "rabbitmq": "RabbitMQ"}
LIBRARY_LOADS = ["append, single", "append, 64 at a time", "durable, 1 thread", "durable, 16 threads", "queue, single"]


@dataclass(frozen=True)
class Section:
    # Its name in bench/.
    program: str
    loads: Sequence[str]
    peers: Sequence[str]
    # On two cores, if no warm-up needs more than its minimum.
    minutes: int
    text: Callable[[Results], str]
    # Its item of the list in the README.
    headline: Callable[[Results], str] | None = None


def full_name(load: str) -> str:
    """The name in bench/peers."""
    return f"defaults-{load}"


def median(rounds: list[Figures], name: str) -> str:
    return number(statistics.median(figures[name] for figures in rounds))


def rates(rounds: list[Figures]) -> str:
    values = [figures["rate"] for figures in rounds]
    return f"{median(rounds, 'rate')} ({number(min(values))} to {number(max(values))})"


def ratio(rounds: Rounds, peer: str, name: str = "rate") -> float:
    pairs = zip(rounds["laminarmq"], rounds[peer], strict=True)
    return statistics.median(own[name] / other[name] for own, other in pairs)


def table(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    header, *body = (f"| {' | '.join(map(str, cells))} |" for cells in (columns, *rows))
    return "\n".join([header, f"|---{'|--:' * (len(columns) - 1)}|", *body])


def comparison(rounds: Rounds, peer: str) -> list[str]:
    own, other = rounds["laminarmq"], rounds[peer]
    costs = (f"{median(own, name)} / {median(other, name)}" for name in ("cpu", "memory"))
    return [rates(own), rates(other), f"**{ratio(rounds, peer):.2f}**", *costs]


def percentiles(rounds: list[Figures]) -> str:
    return " / ".join(median(rounds, name) for name in PERCENTILES)


def throughput(results: Results, loads: Sequence[str]) -> str:
    """With the latency of the first load."""
    columns = ["load", "laminarmq", "Kafka", "times Kafka", "processor time, µs", "memory, MiB"]
    rows = [[f"`{load}`", *comparison(results[full_name(load)], "kafka")] for load in loads]
    floors = [results[full_name(load)].get("limit") for load in loads]
    if any(floors):
        columns.append("the floor")
        for row, floor in zip(rows, floors, strict=True):
            row.append(median(floor, "rate") if floor else "")
    first = results[full_name(loads[0])]
    note = "The floor is a program that only checksums and syncs the same requests. " if any(floors) else ""
    return (
        f"{table(columns, rows)}\n\n{note}The [latency](#latency) of `{loads[0]}` is {percentiles(first['laminarmq'])} ms, "
        f"and with Kafka {percentiles(first['kafka'])} ms."
    )


def latency(results: Results) -> str:
    def row(load: str) -> list[str]:
        return [f"`{load}`", *(percentiles(results[full_name(load)][system]) for system in ("laminarmq", "kafka"))]

    return table(["load", "laminarmq", "Kafka"], map(row, FIXED_RATE_LOADS))


def lone_request(results: Results) -> str:
    rounds = results[LONE_LOAD]

    def row(title: str, name: str, scale: int = 1) -> list[str]:
        medians = (statistics.median(figures[name] for figures in rounds[system]) for system in ("laminarmq", "limit"))
        return [title, *(number(value * scale) for value in medians), f"**{ratio(rounds, 'limit', name):.2f}**"]

    rows = [row("p50, µs", "p50", 1000), row("p99, µs", "p99", 1000), row("context switches of the server", "switches")]
    return table(["for each request", "laminarmq", "the limit", "times the limit"], rows)


def jobs(results: Results) -> str:
    columns = ["workers × jobs", "laminarmq", "NATS", "times NATS", "processor time, µs", "memory, MiB"]
    rows = ([f"{workers} × {held}", *comparison(results[load], "nats")] for load, (workers, held) in QUEUE_LOADS.items())
    return table(columns, rows)


def synced_jobs(results: Results) -> str:
    def row(load: str, system: str) -> list[object]:
        own = results[load][system]
        times = "" if system == "laminarmq" else f"**{ratio(results[load], system):.2f}**"
        costs = (median(own, name) for name in ("cpu", "switches"))
        return [SINGLE_JOB_LOADS[load], SYNCED_QUEUES[system], rates(own), times, *costs, SYSTEMS[system].guarantee]

    columns = [
        "workers",
        "system",
        "jobs per second",
        "laminarmq to it",
        "processor time, µs",
        "context switches",
        "an ack means",
    ]
    return table(columns, (row(load, system) for load in SINGLE_JOB_LOADS for system in SYNCED_QUEUES))


def celery(results: Results) -> str:
    rounds = results[CELERY_LOAD]
    peers = (cell for peer in CELERY_PEERS for cell in (rates(rounds[peer]), f"**{ratio(rounds, peer):.2f}**"))
    columns = ["load", "laminarmq", *(column for name in CELERY_PEERS.values() for column in (name, f"times {name}"))]
    return table(columns, [["empty tasks", rates(rounds["laminarmq"]), *peers]])


def library(results: Results) -> str:
    """bench/rivals reports only its medians, in thousands of records a second. The ratios refer to its first subject."""

    def row(load: str) -> list[str]:
        (name, [own]), *others = results[load].items()
        rivals = (f"{rival} {number(other['rate'])} (**{other['ratio']:.2f}**)" for rival, [other] in others)
        return [load, f"{name} {number(own['rate'])}", "; ".join(rivals)]

    return table(["load", "laminarmq", "others"], map(row, results))


def start(results: Results) -> str:
    rounds = results["start"]["laminarmq"]
    return (
        f"`serve --temp` is ready {median(rounds, 'ready')} ms after its launch, and has synced and acknowledged its first "
        f"record after {median(rounds, 'first_record')} ms. These are medians of {len(rounds)} starts."
    )


def times_kafka(results: Results, load: str, name: str = "rate") -> str:
    return f"{ratio(results[full_name(load)], 'kafka', name):.1f}"


def times_with_single_jobs(results: Results, peer: str) -> str:
    ratios = [ratio(results[load], peer) for load in SINGLE_JOB_LOADS]
    return f"{min(ratios):.1f} to {max(ratios):.1f}"


def throughput_headline(results: Results) -> str:
    return (
        f"With small batches, laminarmq writes {times_kafka(results, '100-small-r1')} times as many records as Kafka, or "
        f"{times_kafka(results, '100-small-sync-r1')} times if Kafka syncs too. With batches of 16 KiB it is "
        f"{times_kafka(results, '100-medium-r1')} times, in Kafka's own producer test "
        f"{times_kafka(results, 'kafka-producer-r1')}, and in the consumer test {times_kafka(results, 'kafka-consumer-r1')}."
    )


def replicas_headline(results: Results) -> str:
    return f"With three replicas and small batches, it writes {times_kafka(results, '100-small-r3')} times as many as Kafka."


def latency_headline(results: Results) -> str:
    times = times_kafka(results, "500-steady-r1", "p99")
    return f"Under a light load, the 99th percentile of its latency is {times} times Kafka's."


def jobs_headline(results: Results) -> str:
    return (
        f"As a work queue, it reaches {times_with_single_jobs(results, 'nats')} times the rate of NATS if each worker holds "
        f"one job, and {ratio(results['16-batches'], 'nats'):.1f} times if it holds 100."
    )


def synced_jobs_headline(results: Results) -> str:
    return (
        f"With one job for each worker, it reaches {times_with_single_jobs(results, 'nats-sync')} times the rate of NATS if "
        f"that syncs too, and {times_with_single_jobs(results, 'rabbitmq')} times that of a quorum queue of RabbitMQ."
    )


def against_kafka(
    loads: Sequence[str], minutes: int, text: Callable[[Results], str], headline: Callable[[Results], str]
) -> Section:
    return Section("peers", [full_name(load) for load in loads], ["kafka", "limit"], minutes, text, headline)


# By the name in their markers, in the order of a run: the program with the longest sections is the last.
SECTIONS = {
    "start": Section("start", ["start"], [], 1, start),
    "library": Section("rivals", LIBRARY_LOADS, [], 3, library),
    "queues": Section("queues", [*QUEUE_LOADS], ["nats"], 6, jobs, jobs_headline),
    "synced-queues": Section("queues", [*SINGLE_JOB_LOADS], ["nats-sync", "rabbitmq"], 7, synced_jobs, synced_jobs_headline),
    "celery": Section("queues", [CELERY_LOAD], [*CELERY_PEERS], 3, celery),
    "lone": Section("peers", [LONE_LOAD], ["limit"], 2, lone_request),
    "latency": against_kafka(FIXED_RATE_LOADS, 10, latency, latency_headline),
    "replicas": against_kafka(REPLICATED_LOADS, 9, lambda results: throughput(results, REPLICATED_LOADS), replicas_headline),
    "throughput": against_kafka(THROUGHPUT_LOADS, 20, lambda results: throughput(results, THROUGHPUT_LOADS), throughput_headline),
}
