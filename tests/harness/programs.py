"""The clone, and the binary under test."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BINARY = os.path.abspath(os.environ["LAMINARMQ_BIN"])
