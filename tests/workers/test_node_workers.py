"""The package for Node.js. Its tests are in workers/node/test, and get their brokers from here."""

import os
import shutil
import subprocess

import pytest

from tests.harness.clusters import cluster
from tests.harness.credentials import Certificate, Provider, key_set, oauth_flags
from tests.harness.nodes import ADMIN, reserved_port
from tests.harness.programs import ROOT
from tests.harness.queues import Queue

PACKAGE = ROOT / "workers/node"
PROGRAM = """
import { Client, send, Worker, type Job, type Sent } from "laminarmq-worker";

const sent: Sent = await send("packed", { to: "ada" });
const handler = (job: Job) => {
  console.log(sent.offset, job.json<{ to: string }>().to);
  worker.stop();
};
const worker: Worker = new Worker(["packed"], handler, { client: new Client({ timeout: 100 }) });
await worker.run();
// @ts-expect-error
const wrong = () => send("packed", "a", { delay: "1h" });
"""


def run(*command, directory=PACKAGE, **variables):
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("LAMINARMQ_")}
    result = subprocess.run(command, cwd=directory, env=inherited | variables, capture_output=True, text=True, timeout=300)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def run_tests(*names, **variables):
    """The process must exit by itself, so this also finds timers and connections that are left."""
    run("node", "--test", "--test-isolation=none", *(f"test/{name}.test.js" for name in names), **variables)


def test_sends_and_workers(node):
    with reserved_port() as dead:
        run_tests("send", "worker", LAMINARMQ_URL=node.url, TEST_DEAD_URL=f"http://127.0.0.1:{dead.getsockname()[1]}")


@pytest.mark.slow
def test_frozen_nodes(node):
    run_tests("frozen", LAMINARMQ_URL=node.url)


def test_logins_and_tls(node, tmp_path):
    root, provider = Certificate(tmp_path, "root"), Provider()
    certificate = root.issue("broker").both
    (tmp_path / "keys").write_text(key_set(provider))
    (tmp_path / "login").write_bytes(f"\ufeff{ADMIN[1]}\r\n".encode())
    flags = [
        "--security",
        "sasl_ssl",
        "--tls-cert",
        certificate,
        "--tls-key",
        certificate,
        "--admin-password-file",
        tmp_path / "login",
    ]
    with cluster(tmp_path, flags=flags + oauth_flags(tmp_path / "keys"), is_awaited=False) as [secured]:
        secured.run("queue", "create", "mails", "--tls-ca", root.pem, "--user", ADMIN[0], "--password-file", tmp_path / "login")
        run_tests(
            "security",
            LAMINARMQ_URL=f"https://{secured.http}",
            LAMINARMQ_TLS_CA=root.pem,
            LAMINARMQ_USER=ADMIN[0],
            LAMINARMQ_PASSWORD_FILE=tmp_path / "login",
            TEST_PASSWORD=ADMIN[1],
            TEST_TOKEN=provider.token("shop"),
            TEST_OTHER_CA=Certificate(tmp_path, "other").pem,
            TEST_PLAIN_URL=node.url,
        )


@pytest.mark.slow
def test_the_tarball_works_outside_the_clone(node, tmp_path):
    source, project = tmp_path / "source", tmp_path / "project"
    shutil.copytree(PACKAGE, source, ignore=shutil.ignore_patterns("node_modules", "dist"))
    run("npm", "install", "--no-audit", directory=source)
    tarball = source / run("npm", "pack", "--silent", directory=source).strip()
    project.mkdir()
    (project / "package.json").write_text('{"type": "module"}')
    (project / "main.ts").write_text(PROGRAM)
    run("npm", "install", "--no-audit", tarball, directory=project)
    assert [it.name for it in project.glob("node_modules/[!.]*")] == ["laminarmq-worker"]
    run(source / "node_modules/.bin/tsc", "--strict", "--noEmit", "--module", "nodenext", "main.ts", directory=project)
    queue = Queue.create([node], "packed")
    assert run("node", "main.ts", directory=project, LAMINARMQ_URL=node.url) == "0 ada\n"
    queue.reaches()
