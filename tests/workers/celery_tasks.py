"""The application of the tests of Celery. Its tasks write lines into the directory in `TASKS_DIRECTORY`."""

import json
import os
import signal
import time
from pathlib import Path

from celery import Celery

app = Celery()
app.conf.update(json.loads(os.environ["TASKS_SETTINGS"]))
directory = Path(os.environ["TASKS_DIRECTORY"])


@app.task(name="note")
def note(*words):
    with open(directory / "notes", "a") as file:
        print(*words, file=file)
    return words[-1]


@app.task(name="flaky", bind=True)
def flaky(task, countdown=0):
    note("try", task.request.retries)
    if not task.request.retries:
        raise task.retry(countdown=countdown)


@app.task(name="explode", autoretry_for=[ValueError], max_retries=1, default_retry_delay=0)
def explode():
    raise ValueError("no address")


@app.task(name="expected", throws=(KeyError,))
def expected():
    raise KeyError("no such user")


@app.task(name="die")
def die():
    note("dying")
    os.kill(os.getpid(), signal.SIGKILL)


@app.task(name="block")
def block(word):
    note(word)
    while not (directory / "go").exists():
        time.sleep(0.01)


# The transport is imported last, after the tasks have taken Celery's defaults.
app.finalize()
import laminarmq_celery  # noqa: E402, F401
