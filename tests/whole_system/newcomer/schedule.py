"""What a seed decides: the order of the changes, and the mishap after each."""

import random

from tests.whole_system import schedule

CHANGES = ["grow", "secure", "back_up", "add_partitions", "raise_retention"]
LAST_CHANGE = "shrink"
MISHAPS = ["kill", "freeze", "wrong_clock", "full_disk"]
CLUSTER_MISHAPS = ["lost_disk", "lonely_leader"]
BACKUP_MISHAPS = ["store_away", "deleted_topic", "deleted_queue"]


class Round(schedule.Round):
    def __str__(self):
        return f"{self.action}, then {self.mishaps[0]} for {self.seconds} s"


def is_useful(changes):
    """Most mishaps need three nodes. The backup follows `--secure`, as in the README."""
    place = changes.index
    return place("grow") < 3 and place("secure") < place("back_up")


class Schedule(schedule.Schedule):
    all_actions = [*CHANGES, LAST_CHANGE]
    all_mishaps = MISHAPS + CLUSTER_MISHAPS + BACKUP_MISHAPS

    @classmethod
    def of(cls, seed):
        choices = random.Random(seed)
        changes = cls.choose_changes(choices)
        rounds = []
        for number, change in enumerate(changes, 1):
            mishap = choices.choice(cls.possible_mishaps(changes[:number]))
            rounds.append(Round(change, (mishap,), choices.randrange(3, 15), choices.getrandbits(32)))
        return cls(1, tuple(rounds))

    @classmethod
    def choose_changes(cls, choices):
        changes = list(CHANGES)
        choices.shuffle(changes)
        while not is_useful(changes):
            choices.shuffle(changes)
        return [*changes, LAST_CHANGE]

    @classmethod
    def possible_mishaps(cls, done):
        is_cluster = "grow" in done and LAST_CHANGE not in done
        # Fewer rounds allow these, so they have more weight.
        return MISHAPS + CLUSTER_MISHAPS * 3 * is_cluster + BACKUP_MISHAPS * 3 * ("back_up" in done)
