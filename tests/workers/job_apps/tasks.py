"""What each application of test_worker_kills.py does with a task. node_app.mjs does the same.

A task is a line of JSON, which the sender reads from its input. Files in the working directory record what has run.
"""

import json
import os
import sys
import time
from pathlib import Path


def is_first_run(task):
    try:
        Path(f"began-{task['number']}").touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


def record(name, value):
    with open(name, "a") as file:
        file.write(f"{value}\n")


def perform(task):
    if time.time() < task["due"]:
        record("early", task["number"])
    if task["first_run"] == "fails" and is_first_run(task):
        raise RuntimeError("the first run fails")
    if task["first_run"] == "hangs" and is_first_run(task):
        record("hanging", os.getpgrp())
        time.sleep(3600)
    record("done", task["number"])


def send_all(send):
    for line in sys.stdin:
        task = json.loads(line)
        send(task | {"due": time.time() + task["delay"]}, task["delay"])
