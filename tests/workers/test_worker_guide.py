"""The programs of docs/guides/workers.md work as written, with packages that are installed outside the clone."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys

import pytest

from tests.harness.clusters import cluster
from tests.harness.programs import ROOT
from tests.harness.queues import Queue
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long

GUIDE = (ROOT / "docs/guides/workers.md").read_text()
PLAIN, JAVASCRIPT, CELERY, DRAMATIQ = re.findall(r"^```\w+\n(.*?)^```", GUIDE, re.MULTILINE | re.DOTALL)
SEND = "import tasks; tasks.mail.{}('ada@example.com')"


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    """Has run the guide's commands for the installation. The clone is deleted afterwards."""
    project, clone = tmp_path_factory.mktemp("project"), tmp_path_factory.mktemp("clone")
    shutil.copytree(ROOT / "workers", clone / "workers", ignore=shutil.ignore_patterns("node_modules", "dist"))
    subprocess.run([sys.executable, "-m", "venv", project / "venv"], check=True)
    (project / "package.json").write_text('{"type": "module"}')
    for command in re.findall(r"^    (.*CLONE.*)", GUIDE, re.MULTILINE):
        command = command.replace("CLONE", str(clone)).replace("[celery]", "[celery,dramatiq]")
        subprocess.run(command, shell=True, cwd=project, env=variables_in(project), check=True)
    shutil.rmtree(clone)
    return project


def variables_in(project):
    inherited = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    return inherited | {"PATH": f"{project}/venv/bin:{os.environ['PATH']}", "PYTHONUNBUFFERED": "1", "C_FORCE_ROOT": "1"}


@pytest.mark.parametrize(
    ("source", "file", "sender", "worker", "queue"),
    [
        (PLAIN, "main.py", "", "python main.py", "mails"),
        (JAVASCRIPT, "main.js", "", "node main.js", "mails"),
        (CELERY, "tasks.py", SEND.format("delay"), "celery --app tasks worker", "celery"),
        (DRAMATIQ, "tasks.py", SEND.format("send"), "dramatiq tasks", "default"),
    ],
    ids=["python", "node", "celery", "dramatiq"],
)
def test_a_program_runs_its_job_and_stops(project, tmp_path, source, file, sender, worker, queue):
    with cluster(tmp_path) as [node], open(tmp_path / "output", "wb") as output:
        Queue.create([node], "mails")
        (project / file).write_text(source.replace("localhost:8080", node.http))
        options = {"cwd": project, "env": variables_in(project) | {"LAMINARMQ_URL": node.url}}
        subprocess.run(["python", "-B", "-c", sender], check=True, **options)
        process = subprocess.Popen(worker.split(), stdout=output, stderr=output, process_group=0, **options)
        try:
            eventually("the job", lambda: "ada@example.com" in (tmp_path / "output").read_text())
            process.terminate()
            assert process.wait(60) == 0
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        Queue(node, queue).reaches(dead=0)
