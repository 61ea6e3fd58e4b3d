"""What the tests of the Python packages for workers share."""

import contextlib
import http.server
import json
import os
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.harness.waiting import eventually


def letter(queue):
    """Waits for the only dead letter, and returns its headers on the failure."""
    [job] = eventually("a dead letter", lambda: queue.node.send("GET", f"/v1/{queue.dead_letters.path}/jobs").data.get("jobs"))
    return {header["key"].removeprefix("__dlq.errors."): header.get("value") for header in job["headers"]}


def lines(path):
    return path.read_text().splitlines() if path.exists() else []


@contextlib.contextmanager
def running(worker):
    with ThreadPoolExecutor(1) as threads:
        run = threads.submit(worker.run)
        try:
            yield run
        finally:
            worker.stop()
        run.result(60)


@contextlib.contextmanager
def python(*arguments, **options):
    with subprocess.Popen([sys.executable, *arguments], cwd=Path(__file__).parent, process_group=0, **options) as process:
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


class Relay(http.server.ThreadingHTTPServer):
    """A proxy for a node, under the path /mq. `requests` has the paths that it has passed on.

    `fault` gets each path, and returns None, a status to send in place of the node, "lose" to drop the node's response, or
    "cut off" to fail each outcome as a node without a cluster does.
    """

    def __init__(self, node, fault=lambda path: None):
        super().__init__(("127.0.0.1", 0), Relaying)
        self.node, self.fault, self.requests = node, fault, []
        self.url = f"http://127.0.0.1:{self.server_port}/mq/"
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Relaying(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        assert self.path.startswith("/mq/v1/")
        path, body = self.path.removeprefix("/mq"), self.rfile.read(int(self.headers.get("Content-Length", 0)))
        fault = self.server.fault(path)
        if isinstance(fault, int):
            return self.send_error(fault)
        self.server.requests.append(path)
        if fault == "cut off":
            failures = [
                {"receipt": it["receipt"], "status": 503, "code": "", "detail": ""} for it in json.loads(body)["outcomes"]
            ]
            return self.respond(200, json.dumps({"failures": failures}).encode())
        response = self.server.node.send(self.command, path, body, {"Content-Type": self.headers["Content-Type"]})
        if fault != "lose":
            self.respond(response.status, response.body)

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST

    def log_message(self, *_):
        pass
