"""Tests wait for a condition with a deadline; they do not sleep."""

import contextlib
import http.client
import itertools
import time


def eventually(what, probe, seconds=60):
    deadline = time.monotonic() + seconds
    # Most conditions hold after a few milliseconds, so the first pauses are short.
    for pause in itertools.chain([0.005, 0.01, 0.02, 0.02, 0.03], itertools.repeat(0.05)):
        with contextlib.suppress(OSError, http.client.HTTPException):
            if result := probe():
                return result
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(pause)
