"""Celery, Dramatiq and both plain workers lose no task while their workers and the leaders of three secured nodes are killed."""

import contextlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.harness.clusters import cluster, healthy
from tests.harness.queues import Queue
from tests.harness.waiting import eventually

APPS = Path(__file__).with_name("job_apps")
PYTHON = [sys.executable, "-m"]
# By the name of the queue: the commands of the sender and of a worker.
COMMANDS = {
    "python": ([*PYTHON, "python_app", "send"], [*PYTHON, "python_app", "work"]),
    "celery": ([*PYTHON, "celery_app"], [*PYTHON, "celery", "--app=celery_app", "worker", "--concurrency=2"]),
    "dramatiq": ([*PYTHON, "dramatiq_app"], [*PYTHON, "dramatiq", "dramatiq_app", "--processes=1", "--threads=4"]),
    "node": (["node", APPS / "node_app.mjs", "send"], ["node", APPS / "node_app.mjs", "work"]),
}
USER = ("shop", "the password of shop")
# On a busy machine, leases may also end while their workers live.
QUEUE_SETTINGS = {"partitions": 3, "lease": 3, "max_deliveries": 100}


class Application:
    """A sender and its workers. Each is a process group."""

    def __init__(self, queue, directory, variables):
        self.queue, self.directory, self.variables = queue, directory, variables
        self.sent, self.kills, self.processes = 0, 0, {}
        directory.mkdir()
        send, self.work = COMMANDS[queue.name]
        self.sender = self.spawn(send, subprocess.PIPE)

    def spawn(self, command, stdin=subprocess.DEVNULL):
        with open(self.directory / "log", "ab") as log:
            options = {"cwd": self.directory, "env": self.variables, "stdin": stdin, "stdout": log, "stderr": log}
            process = subprocess.Popen(command, process_group=0, **options)
        self.processes[process.pid] = process
        return process

    def kill(self, pid):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGKILL)
        self.processes.pop(pid).wait()

    def close(self):
        for pid in list(self.processes):
            self.kill(pid)

    def send(self, count, hangs=False):
        """Returns before the tasks are stored. With `hangs`, the first run of the first task never ends."""
        for number in range(self.sent, self.sent + count):
            first_run = "hangs" if hangs and number == self.sent else "fails" if number % 10 == 3 else "ends"
            task = {"number": number, "first_run": first_run, "delay": 2 if number % 7 == 5 else 0}
            self.sender.stdin.write(json.dumps(task).encode() + b"\n")
        self.sender.stdin.flush()
        self.sent += count

    def recorded(self, name):
        failed = [process.args for process in self.processes.values() if process.poll()]
        assert not failed, (self.directory / "log").read_text()[-4000:]
        path = self.directory / name
        return [int(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def await_hanging_task(self):
        eventually(f"a hanging task of {self.queue.name}", lambda: len(self.recorded("hanging")) > self.kills, 120)

    def replace_hanging_worker(self):
        self.kill(self.recorded("hanging")[self.kills])
        self.kills += 1
        self.spawn(self.work)

    def check_all_done(self):
        self.sender.stdin.close()
        eventually(f"all tasks of {self.queue.name}", lambda: set(self.recorded("done")) == set(range(self.sent)), 180)
        assert self.sender.wait(60) == 0
        self.queue.reaches(dead=0)
        assert self.recorded("early") == []


def login_variables(nodes, directory):
    """The user has only the rights that the manual gives to a sender and to a worker."""
    nodes[0].call("PUT", f"users/{USER[0]}", {"password": USER[1]})
    for name in COMMANDS:
        for operation, kind in [("write", "topic"), ("read", "topic"), ("read", "group")]:
            right = {"principal": f"User:{USER[0]}", "operation": operation, "resource_type": kind, "name": name}
            nodes[0].call("POST", "acls", right)
    for node in nodes:
        eventually("the rights", lambda node=node: node.send("GET", "/v1/queues/node", login=USER).status == 200)
    (directory / "shop").write_text(f"{USER[1]}\n")
    return os.environ | {
        "LAMINARMQ_URL": ",".join(node.url for node in nodes),
        "LAMINARMQ_USER": USER[0],
        "LAMINARMQ_PASSWORD_FILE": str(directory / "shop"),
        "LAMINARMQ_TLS_CA": str(nodes[0].ca),
        "PYTHONPATH": f"{APPS}:{os.environ['PYTHONPATH']}",
        "C_FORCE_ROOT": "1",
    }


def kill_a_leader_of_each(nodes, apps, first, tasks):
    """Each application sends this number of tasks: half of them just before a kill, and the rest while the node is down."""
    waiting = apps
    while waiting:
        leaders = [app.queue.leaders() for app in waiting]
        leader = leaders[0][first % len(leaders[0])]
        struck = [app for app, own in zip(waiting, leaders, strict=True) if leader in own]
        waiting = [app for app in waiting if app not in struck]
        for app in struck:
            app.send(tasks // 2)
        nodes[leader - 1].kill()
        for app in struck:
            app.replace_hanging_worker()
            app.send(tasks // 2)
        for app in struck:
            eventually(f"the last task of {app.queue.name}", lambda app=app: app.sent - 1 in app.recorded("done"), 120)
        nodes[leader - 1].start().ready()
        healthy(nodes)


@pytest.mark.parametrize(("rounds", "tasks", "workers"), [(1, 60, 1), pytest.param(4, 500, 2, marks=pytest.mark.long)])
def test_no_task_is_lost_when_workers_and_leaders_are_killed(tmp_path, rounds, tasks, workers):
    with cluster(tmp_path, 3, logins=True, tls=True) as nodes, contextlib.ExitStack() as stack:
        queues = [Queue.create(nodes, name, **QUEUE_SETTINGS) for name in COMMANDS]
        variables = login_variables(nodes, tmp_path)
        apps = [stack.enter_context(contextlib.closing(Application(it, tmp_path / it.name, variables))) for it in queues]
        for app in apps * workers:
            app.spawn(app.work)
        for number in range(rounds):
            for app in apps:
                app.send(tasks // 5, hangs=True)
            for app in apps:
                app.await_hanging_task()
            kill_a_leader_of_each(nodes, apps, number, tasks * 4 // 5)
        for app in apps:
            app.check_all_done()
            assert app.sent == rounds * tasks
            # The frameworks send a retry as a new job.
            if app.queue.name in ("python", "node"):
                assert len(nodes[0].read(f"topics/{app.queue.name}/records", offset="start")) == app.sent
