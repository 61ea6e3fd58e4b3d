"""The load `celery` of bench/queues: this process sends tasks to a worker that it starts, through $CELERY_BROKER_URL.

Like bench/jobs, it reads the seconds of each round from a line of its input, and prints the result as a line of JSON.
"""

import json
import mmap
import os
import subprocess
import sys
import time
from pathlib import Path

import laminarmq_celery  # noqa: F401
from celery import Celery

# A byte for each task of a round, which counts its runs.
RUNS_FILE, TASKS_MAX = Path("runs"), 1 << 22
UNFINISHED_MAX = 2000
CHILDREN = 2
# Includes the start of the worker.
TASK_TIMEOUT_SECONDS = 120

app = Celery("celery_load")
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True, worker_enable_remote_control=False)
if os.environ["CELERY_BROKER_URL"].startswith("amqp:"):
    app.conf.update(task_default_queue_type="quorum", broker_transport_options={"confirm_publish": True})

with RUNS_FILE.open("a+b") as file:
    file.truncate(TASKS_MAX)
    runs = mmap.mmap(file.fileno(), TASKS_MAX)


@app.task(name="count")
def count(number: int) -> None:
    runs[number] += 1


def await_task(number: int) -> None:
    deadline = time.monotonic() + TASK_TIMEOUT_SECONDS
    while not runs[number]:
        if time.monotonic() > deadline:
            sys.exit(f"celery_load: task {number} has not run within {TASK_TIMEOUT_SECONDS} seconds")
        time.sleep(0.005)


def run_round(seconds: float) -> dict[str, float]:
    """It ends when each of its tasks has run."""
    runs[:] = bytes(TASKS_MAX)
    sent, began = 0, time.monotonic()
    while time.monotonic() < began + seconds and sent < TASKS_MAX:
        if sent >= UNFINISHED_MAX:
            await_task(sent - UNFINISHED_MAX)
        count.delay(sent)
        sent += 1
    for number in range(sent):
        await_task(number)
    return {"jobs": sent, "seconds": time.monotonic() - began, "workers": CHILDREN, "repeated": sum(runs[:sent]) - sent}


def main() -> None:
    flags = [f"--concurrency={CHILDREN}", "--without-mingle", "--without-gossip", "--without-heartbeat", "--logfile=celery.log"]
    command = [sys.executable, "-B", "-m", "celery", "--quiet", "--app=celery_load", "worker", *flags]
    variables = {**os.environ, "C_FORCE_ROOT": "1", "PYTHONWARNINGS": "ignore"}
    worker = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr, env=variables)
    try:
        count.delay(0)
        await_task(0)
        for line in sys.stdin:
            print(json.dumps(run_round(float(line))), flush=True)
    finally:
        worker.terminate()


if __name__ == "__main__":
    main()
