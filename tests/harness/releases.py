"""The previous release, from which the tests of upgrades begin. This module needs only the standard library."""

import functools
import os
import subprocess

PREVIOUS_COMMIT = "b3b4c3af"
PREVIOUS_LEVEL = 26
HINT = "run the test with OLD_BIN=$(ci/drills/build-release)"


@functools.cache
def old_binary() -> str:
    """Returns the path in OLD_BIN. With any other binary, a test of an upgrade would pass as a plain restart."""
    path = os.environ.get("OLD_BIN")
    assert path, f"a test of an upgrade needs the binary of the previous release; {HINT}"
    version = subprocess.check_output([path, "version"], text=True).strip()
    assert f"commit {PREVIOUS_COMMIT}" in version, f"OLD_BIN is {version}, and not the release {PREVIOUS_COMMIT}; {HINT}"
    return os.path.abspath(path)
