"""Reads the metrics and the history of a node."""

import re

from tests.harness.waiting import eventually


def metric(node, name):
    """The sum of the samples that begin with this text."""
    page = node.send("GET", "/metrics").body.decode()
    return sum(map(float, re.findall(rf"^{re.escape(name)}\S* (\S+)$", page, re.MULTILINE)))


def samples(node, subject):
    return node.get(f"{subject}/history")["samples"]


def sampled(node, subject, **values):
    """Waits for a sample with these values."""
    return eventually(
        f"{values} in the history of {subject}",
        lambda: next((sample for sample in samples(node, subject) if values.items() <= sample.items()), None),
    )
