"""The schedule of the newcomer, with an upgrade among its first rounds."""

from tests.whole_system.newcomer import schedule as newcomer

# The faults of an earlier release are no findings, so it gets only mishaps that every release survives.
EARLY_MISHAPS = ["kill", "freeze"]


class Schedule(newcomer.Schedule):
    all_actions = ["upgrade", *newcomer.Schedule.all_actions]

    @classmethod
    def choose_changes(cls, choices):
        changes = super().choose_changes(choices)
        changes.insert(choices.randrange(3), "upgrade")
        return changes

    @classmethod
    def possible_mishaps(cls, done):
        return super().possible_mishaps(done) if "upgrade" in done else EARLY_MISHAPS
