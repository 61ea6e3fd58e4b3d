"""The parts of ci/all and ci/test."""

from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
