"""The rounds of bench/peers: their length, their figures, and the warm-up before them."""

import os
import statistics
import sys
from collections.abc import Callable
from pathlib import Path

from processes import Failed

# `rate` in records a second, `cpu` in microseconds and context `switches` per record, `seconds`, `memory` and latencies.
Figures = dict[str, float]

# A shorter round ends before the first checkpoint, roll or write-back. Also the length of a step of the warm-up.
ROUND_SECONDS_MIN = 10
# On two cores, Kafka's rate rises for over two minutes, with plateaus of half a minute.
WARM_UP_SECONDS_MIN = 180
WARM_UP_SECONDS_MAX = 900
# The mean of this many steps is compared with that of the steps before them.
WINDOW_STEPS = 3
# A smaller gain between the two counts as noise.
GAIN_MIN = 1.03
# A round is repeated if the host of this virtual machine has taken a larger part of the processors' time.
STOLEN_MAX = 0.03
REPETITIONS_MAX = 2


def stolen_and_all_ticks() -> tuple[int, int]:
    # The columns after that of `steal` are parts of earlier ones.
    ticks = [int(column) for column in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[-1], sum(ticks)


def undisturbed(measure: Callable[[], Figures]) -> Figures:
    """Returns the first round that the host has hardly disturbed, or else the last one. `stolen` is the part that it took."""
    for _ in range(1 + REPETITIONS_MAX):
        # No system pays for the write-back of another one.
        os.sync()
        stolen_before, all_before = stolen_and_all_ticks()
        figures = measure()
        stolen, everything = stolen_and_all_ticks()
        figures["stolen"] = (stolen - stolen_before) / max(1, everything - all_before)
        if figures["stolen"] <= STOLEN_MAX:
            break
    return figures


def is_improving(steps: list[Figures]) -> bool:
    """A load with a fixed rate improves only in its processor time."""
    if len(steps) < 2 * WINDOW_STEPS:
        return True
    earlier, latest = steps[-2 * WINDOW_STEPS : -WINDOW_STEPS], steps[-WINDOW_STEPS:]
    is_faster = mean(latest, "rate") > GAIN_MIN * mean(earlier, "rate")
    return is_faster or mean(earlier, "cpu") > GAIN_MIN * mean(latest, "cpu")


def number(value: float) -> str:
    """Three significant digits."""
    return f"{float(f'{value:.3g}'):,.0f}".replace(",", " ") if value >= 99.95 else f"{value:.3g}"


def mean(rounds: list[Figures], name: str) -> float:
    return statistics.mean(figures[name] for figures in rounds)


def warm_up(title: str, measure: Callable[[float], Figures], seconds_min: float) -> list[Figures]:
    """Runs the load for at least `seconds_min`, and until it stops improving. Prints and returns the steps."""
    steps: list[Figures] = []
    print(f"{title}: warm-up, records a second in steps of {ROUND_SECONDS_MIN} s:", end="", file=sys.stderr, flush=True)
    try:
        while len(steps) * ROUND_SECONDS_MIN < seconds_min or is_improving(steps):
            if len(steps) * ROUND_SECONDS_MIN >= WARM_UP_SECONDS_MAX:
                raise Failed(f"{title} still gets faster after {WARM_UP_SECONDS_MAX} s: check that the machine is idle")
            steps.append(measure(ROUND_SECONDS_MIN))
            print(f" {steps[-1]['rate']:.0f}", end="", file=sys.stderr, flush=True)
    finally:
        print(file=sys.stderr)
    return steps


def fill(measure: Callable[[float], Figures], seconds: float) -> Figures:
    """Repeats a load that ends early, such as the read of a whole topic. Latencies are the medians of the passes."""
    passes = [measure(seconds)]
    while (elapsed := sum(figures["seconds"] for figures in passes)) < seconds:
        passes.append(measure(seconds - elapsed))
    records = [figures["rate"] * figures["seconds"] for figures in passes]
    cpu = sum(figures["cpu"] * count for figures, count in zip(passes, records, strict=True))
    medians = {name: statistics.median(figures[name] for figures in passes) for name in passes[0]}
    return medians | {
        "seconds": elapsed,
        "rate": sum(records) / elapsed,
        "cpu": cpu / sum(records),
        "memory": max(figures["memory"] for figures in passes),
    }
