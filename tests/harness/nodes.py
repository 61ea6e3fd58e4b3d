"""The launcher of a real broker, and a plain HTTP client for it.

Tests get their nodes from `cluster`. A test that starts a `Node` by itself wraps it in `supervised`.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import socket
import ssl
import subprocess
from pathlib import Path
from urllib.parse import urlencode

from tests.harness import panics
from tests.harness.disks import beneath_small_disk
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

ADMIN = ("admin", "the password of admin")
LINES = {"Content-Type": "application/jsonl"}


def wait_for_log(node, pattern):
    """A thread of its own writes the log, so a line may follow the response."""
    eventually(f"{pattern!r} in the log", lambda: re.search(pattern, node.log()))


def reserved_port():
    """The socket keeps others from getting the port while its broker is down. It never listens."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder


def serve(flags, variables, log_file, binary=BINARY, **options):
    """Starts the process of a broker, with only these variables. The options are those of `Popen`."""
    return panics.start([binary, "serve", *flags], log_file, env=variables, **options)


class Node:
    def __init__(self, directory, flags=(), binary=BINARY):
        self.binary = binary
        self.directory, self.flags, self.holders = directory, list(flags), [reserved_port() for _ in range(3)]
        self.kafka, self.http, self.peer = (f"127.0.0.1:{it.getsockname()[1]}" for it in self.holders)
        self.url, self.login, self.process = f"http://{self.http}", None, None
        # The certificate of the cluster's own authority, if the node has TLS from it.
        self.ca = None
        # A small disk would lose lines once it is full.
        self.log_file = beneath_small_disk(directory) / "log"
        directory.mkdir(parents=True)
        self.log_file.parent.mkdir(parents=True, exist_ok=True)

    def log(self):
        return self.log_file.read_text(errors="replace")

    def start(self, *flags):
        places = ["--data-dir", self.directory / "data", "--listen", self.kafka]
        return self.start_with([*places, *self.flags, *flags], os.environ)

    def start_with(self, flags, variables):
        """Adds only the HTTP port to these flags."""
        variables = {**variables, "XDG_STATE_HOME": str(self.directory)}
        self.process = serve(["--http", self.http, *flags], variables, self.log_file, self.binary)
        return self

    def restart(self, binary=None):
        self.stop()
        self.binary = binary or self.binary
        return self.start().ready()

    def ready(self):
        def probe():
            assert self.process.poll() is None, self.log()
            return self.send("GET", "/readyz").status == 200

        eventually("the start of a node", probe)
        return self

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def connect(self, login=...):
        """Also returns the headers of the login, which is a user with a password, a token, or a TLS context."""
        login = self.login if login is ... else login
        if isinstance(login, ssl.SSLContext):
            return http.client.HTTPSConnection(self.http, timeout=60, context=login), {}
        if self.ca:
            connection = http.client.HTTPSConnection(self.http, timeout=60, context=ssl.create_default_context(cafile=self.ca))
        else:
            connection = http.client.HTTPConnection(self.http, timeout=60)
        if isinstance(login, str):
            return connection, {"Authorization": f"Bearer {login}"}
        return connection, {"Authorization": "Basic " + base64.b64encode(":".join(login).encode()).decode()} if login else {}

    def open(self, method, path, body=None, headers=(), login=..., **query):
        connection, credentials = self.connect(login)
        headers = dict(headers) | credentials
        body = json.dumps(body).encode() if isinstance(body, dict) else body
        connection.request(method, path + "?" + urlencode(query) if query else path, body, {"Connection": "close", **headers})
        return connection.getresponse()

    def send(self, method, path, body=None, headers=(), login=..., **query):
        with self.open(method, path, body, headers, login, **query) as response:
            response.body = response.read()
        response.data = json.loads(response.body) if "json" in response.getheader("Content-Type", "") else None
        return response

    def call(self, method, path, body=None, headers=(), **query):
        response = self.send(method, f"/v1/{path}", body, headers, **query)
        assert response.status < 300, response.body
        return response.data

    def get(self, path, **query):
        return self.call("GET", path, **query)

    def failure(self, method, path, body=None, headers=(), **query):
        response = self.send(method, f"/v1/{path}", body, headers, **query)
        assert response.getheader("Content-Type") == "application/problem+json", response.body
        return response.status, response.data["code"]

    def create(self, name, partitions=1, **more):
        self.call("POST", "topics", {"name": name, "partitions": partitions, **more})
        return f"topics/{name}/records"

    def append(self, path, records, **query):
        return self.call("POST", path, "\n".join(map(json.dumps, records)).encode(), LINES, **query)["records"]

    def try_append(self, path, record):
        """Returns the offset, or None if the record is not acknowledged."""
        response = self.send("POST", f"/v1/{path}", record, LINES)
        return response.data["records"][0]["offset"] if response.status == 200 else None

    def read(self, path, **query):
        """The records of all pages."""
        records = []
        while True:
            page = self.get(path, **query)
            records += page["records"]
            if page["end"]:
                return records
            query["cursor"] = page["cursor"]

    def events(self, path, last_event="", **query):
        """Connects at once. Yields each event as its fields."""
        response = self.open("GET", f"/v1/{path}", headers={"Accept": "text/event-stream", "Last-Event-ID": last_event}, **query)
        if response.status != 200:
            raise http.client.HTTPException(response.read())

        def parse():
            with response:
                event = {}
                for line in response:
                    if line == b"\n":
                        yield event
                        event = {}
                    else:
                        name, _, value = line.decode().rstrip("\n").partition(": ")
                        event[name] = value

        return parse()

    def run(self, *words, input="", status=0):
        """Runs the command line, for this node. A status of None allows any."""
        variables = {**os.environ, "LAMINARMQ_BROKERS": self.kafka, "XDG_CONFIG_HOME": str(self.directory)}
        result = subprocess.run([BINARY, *words], input=input, capture_output=True, encoding="utf-8", env=variables, timeout=120)
        panics.check(result.stderr, words)
        assert status in (None, result.returncode), result
        return result

    def audit_lines(self, **fields):
        complete = (self.directory / "data/security/audit.log").read_text().split("\n")[:-1]
        return [line for line in map(json.loads, complete) if fields.items() <= line.items()]

    def audited(self, **fields):
        return eventually(f"an audit line with {fields}", lambda: self.audit_lines(**fields))

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0

    def peak_memory(self):
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) << 10


@contextlib.contextmanager
def supervised(*nodes):
    """Kills the nodes at the end, and fails if one of them has panicked. It starts none."""
    try:
        yield
    finally:
        for node in nodes:
            node.kill()
        panics.check_logs()


def kafka_settings(node, user=None):
    name, password = user or ADMIN
    login = {
        "security.protocol": "sasl_plaintext",
        "sasl.mechanism": "PLAIN",
        "sasl.username": name,
        "sasl.password": password,
    }
    return {"bootstrap.servers": node.kafka, **(login if node.login else {})}


def ask(node, *words):
    return json.loads(node.run(*words, "--json").stdout)
