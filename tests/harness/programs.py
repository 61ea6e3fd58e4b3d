"""The clone, and the binaries under test."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BINARY = os.path.abspath(os.environ["LAMINARMQ_BIN"])
# The binary of the previous release, for the tests of upgrades. Without it, their nodes are only restarted.
OLD_BINARY = os.path.abspath(os.environ.get("OLD_BIN", BINARY))
