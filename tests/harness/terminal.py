"""Runs a command on a terminal, where it asks its questions."""

import contextlib
import os
import pty
import subprocess
from collections.abc import Callable

from tests.harness.nodes import Node
from tests.harness.programs import BINARY

QUESTION = "Type yes to continue"


def on_terminal(node: Node, words: list[str], answer: str, meanwhile: Callable[[], object] | None = None) -> tuple[int, str]:
    """Returns the exit status, and all that the terminal has shown.

    The answer is typed ahead, or after `meanwhile` has run while the question was open.
    """
    keyboard, terminal = pty.openpty()
    if not meanwhile:
        os.write(keyboard, f"{answer}\n".encode())
    variables = {**os.environ, "LAMINARMQ_BROKERS": node.kafka, "XDG_CONFIG_HOME": str(node.directory), "NO_COLOR": "1"}
    with subprocess.Popen([BINARY, *words], stdin=terminal, stdout=terminal, stderr=terminal, env=variables) as process:
        os.close(terminal)
        shown = b""
        if meanwhile:
            while QUESTION.encode() not in shown:
                shown += os.read(keyboard, 4096)
            meanwhile()
            os.write(keyboard, f"{answer}\n".encode())
        # Linux reports the end of the output as an error.
        with contextlib.suppress(OSError):
            while part := os.read(keyboard, 4096):
                shown += part
    os.close(keyboard)
    return process.returncode, shown.decode()
