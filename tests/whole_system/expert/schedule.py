"""What a seed decides: the size of the cluster, and the action and the mishaps of each round."""

import random

from tests.whole_system import schedule

ROUNDS = 5
ACTIONS = ["trim", "purge", "cancel", "add_partitions", "recreate_topic", "revoke_right", "restore_topic"]
PROMOTIONS = ["promote", "fail_over"]
CLUSTER_ACTIONS = ["move", "add_node", "replace_disk"]
# A restored cluster has no standby, so this is only in the last round.
LAST_ACTION = "restore_cluster"
MISHAPS = ["kill", "freeze", "slow_clients", "wrong_clock", "full_disk", "store_away"]
CLUSTER_MISHAPS = ["slow_link", "full_links", "store_away_for_one"]


class Round(schedule.Round):
    @property
    def has_one_mishap(self):
        """A new disk takes a node's copies away, as a mishap does."""
        return len(self.mishaps) == 1 and self.action != "replace_disk"

    def __str__(self):
        return f"{self.action} during {' and '.join(self.mishaps)} for {self.seconds} s"


class Schedule(schedule.Schedule):
    all_actions = [*ACTIONS, *PROMOTIONS, *CLUSTER_ACTIONS, LAST_ACTION]
    all_mishaps = MISHAPS + CLUSTER_MISHAPS

    @classmethod
    def of(cls, seed):
        choices = random.Random(seed)
        size = in_use = choices.choice([1, 3, 3])
        rounds = []
        for number in range(1, ROUNDS + 1):
            actions = ACTIONS + PROMOTIONS + CLUSTER_ACTIONS * (in_use > 1) + [LAST_ACTION] * 4 * (number == ROUNDS)
            mishaps = choices.sample(MISHAPS + CLUSTER_MISHAPS * (in_use > 1), 2 if choices.random() < 0.1 else 1)
            rounds.append(Round(choices.choice(actions), tuple(mishaps), choices.randrange(3, 15), choices.getrandbits(32)))
            if rounds[-1].action in PROMOTIONS:
                # The standby has one node.
                in_use = 1 if in_use > 1 else size
        return cls(size, tuple(rounds))
