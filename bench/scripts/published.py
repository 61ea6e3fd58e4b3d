"""The loads whose figures the manual has, and the text that bench/run writes for them."""

import statistics
from collections.abc import Iterable, Sequence

from rounds import Figures, number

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
    "100-small-r3",
    "kafka-consumer-r3",
    "100-small-sync-r1",
    "100-small-os-r1",
]
FIXED_RATE_LOADS = ["500-steady-r1", "12-expiring-r1"]
LOG_LOADS = THROUGHPUT_LOADS + FIXED_RATE_LOADS
# With the workers, and the jobs that each one holds.
QUEUE_LOADS = {"1-single": (1, 1), "16-single": (16, 1), "256-single": (256, 1), "16-batches": (16, 100)}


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


def throughput(logs: Results) -> str:
    columns = ["load", "laminarmq", "Kafka", "times Kafka", "processor time, µs", "memory, MiB"]
    return table(columns, ([f"`{load}`", *comparison(logs[full_name(load)], "kafka")] for load in THROUGHPUT_LOADS))


def latency(logs: Results) -> str:
    def row(load: str) -> list[str]:
        systems = (logs[full_name(load)][system] for system in ("laminarmq", "kafka"))
        return [f"`{load}`", *(" / ".join(median(rounds, name) for name in ("p50", "p99", "p99.9")) for rounds in systems)]

    return table(["load", "laminarmq", "Kafka"], map(row, [*FIXED_RATE_LOADS, "100-small-r1", "100-small-r3"]))


def jobs(queues: Results) -> str:
    columns = ["workers × jobs", "laminarmq", "NATS", "times NATS", "processor time, µs", "memory, MiB"]
    rows = ([f"{workers} × {held}", *comparison(queues[load], "nats")] for load, (workers, held) in QUEUE_LOADS.items())
    return table(columns, rows)


def start(rounds: list[Figures]) -> str:
    return (
        f"`serve --temp` is ready {median(rounds, 'ready')} ms after its launch, and has synced and acknowledged its first "
        f"record after {median(rounds, 'first_record')} ms. These are medians of {len(rounds)} starts."
    )


def headlines(logs: Results, queues: Results) -> str:
    def times(load: str, name: str = "rate") -> str:
        return f"{ratio(logs[full_name(load)], 'kafka', name):.1f}"

    singles = [ratio(queues[load], "nats") for load, (_, held) in QUEUE_LOADS.items() if held == 1]
    return (
        f"- With small batches, laminarmq writes {times('100-small-r1')} times as many records as Kafka with one replica, and "
        f"{times('100-small-r3')} times as many with three. If Kafka syncs too, it is {times('100-small-sync-r1')} times.\n"
        f"- With batches of 16 KiB, it reaches {times('100-medium-r1')} times Kafka's rate. In Kafka's own producer test it is "
        f"{times('kafka-producer-r1')} times, and in the consumer test {times('kafka-consumer-r1')} times.\n"
        f"- Under a light load, the 99th percentile of its latency is {times('500-steady-r1', 'p99')} times Kafka's.\n"
        f"- As a work queue, it reaches {min(singles):.1f} to {max(singles):.1f} times the rate of NATS if each worker holds "
        f"one job, and {ratio(queues['16-batches'], 'nats'):.1f} times if it holds 100."
    )


def parts(logs: Results, queues: Results, starts: Results) -> dict[str, str]:
    """By the name in their marker."""
    return {
        "throughput": throughput(logs),
        "latency": latency(logs),
        "queues": jobs(queues),
        "start": start(starts["start"]["laminarmq"]),
        "headlines": headlines(logs, queues),
    }
