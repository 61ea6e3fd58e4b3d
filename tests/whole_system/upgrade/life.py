"""The rounds of an upgrade: `python -m tests.whole_system.upgrade.life SEED DIRECTORY`."""

import functools

from tests.harness.releases import old_binary
from tests.whole_system.life import main
from tests.whole_system.newcomer.life import NewcomerLife
from tests.whole_system.upgrade.schedule import Schedule

if __name__ == "__main__":
    main(functools.partial(NewcomerLife, binary=old_binary()), Schedule.of)
