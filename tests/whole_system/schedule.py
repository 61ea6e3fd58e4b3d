"""The form of a schedule. Each kind of system derives its own from a seed."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Round:
    action: str
    mishaps: tuple[str, ...]
    # The least duration of the mishaps.
    seconds: int
    # Decides the nodes and the other details.
    seed: int


@dataclass(frozen=True)
class Schedule:
    # The number of nodes at the start.
    size: int
    rounds: tuple[Round, ...]

    def __str__(self):
        return "\n".join([f"{self.size} nodes", *(f"{number}. {it}" for number, it in enumerate(self.rounds, 1))])
