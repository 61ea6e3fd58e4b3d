"""The check `adoption`, which begins with the upgrade of a cluster of the previous release."""

import adoption

from tests.harness.releases import old_binary


def main(directory):
    return adoption.main(directory, old_binary())
