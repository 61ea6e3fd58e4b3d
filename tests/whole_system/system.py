"""The processes: clusters with small disks, the store of their backups, and the commands of the operator."""

import contextlib
import glob
import http.client
import os
import re
import secrets
import subprocess
import time

from tests.harness import panics
from tests.harness.faulty_s3 import error, faulty_s3
from tests.harness.neighbours import SlowLink
from tests.harness.nodes import ADMIN, Node
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

SHOP = ("shop", "the password of shop")
DISK = "size=256m"
FAST_LINK = 1 << 40
[FAKETIME] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")


class Refused(Exception):
    """A request or a command has failed. It may have taken effect."""


class Member(Node):
    """Its log and its clock are in `directory`, and its data is on `disk`."""

    def __init__(self, cluster, number):
        super().__init__(cluster.directory / str(number))
        self.cluster, self.number, self.login = cluster, number, ADMIN
        self.name = f"{cluster.name}-{number}"
        self.disk = self.directory / "disk"
        self.disk.mkdir()
        # It ends with the mount namespace of this process.
        subprocess.run(["mount", "-t", "tmpfs", "-o", DISK, "tmpfs", self.disk], check=True)
        self.link = SlowLink(self.peer, FAST_LINK)
        self.set_clock("+0")
        cluster.system.stack.callback(self.kill)

    def set_clock(self, offset):
        (self.directory / "clock.new").write_text(offset)
        (self.directory / "clock.new").rename(self.directory / "clock")

    def start(self):
        variables = self.cluster.system.variables(self.name) | {
            "LD_PRELOAD": FAKETIME,
            "FAKETIME_TIMESTAMP_FILE": str(self.directory / "clock"),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }
        places = ["--data-dir", self.disk / "data", "--listen", self.kafka]
        return self.start_with([*places, *self.cluster.flags, *self.flags], variables)

    def connect(self, login=...):
        """A frozen node must not hold its caller for long."""
        connection, headers = super().connect(login)
        connection.timeout = 10
        return connection, headers


class Cluster:
    member = Member

    def __init__(self, system, name, size):
        self.system, self.name, self.directory = system, name, system.directory / name
        self.url = f"s3://bucket/{name}"
        self.flags, self.turn = [], 0
        self.nodes = [self.member(self, number) for number in range(1, size + 1)]

    @property
    def brokers(self):
        return ",".join(node.kafka for node in self.nodes)

    def start(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.ready()

    def send(self, method, path, body=None, headers=(), login=..., **query):
        """Goes to the next node after a failure, as behind a load balancer. Returns all responses below 500."""
        turn = self.turn
        try:
            response = self.nodes[turn % len(self.nodes)].send(method, path, body, headers, login, **query)
            if response.status >= 500:
                raise http.client.HTTPException(response.body)
            return response
        except (OSError, http.client.HTTPException) as failure:
            self.turn = turn + 1
            raise Refused(f"{method} {path}: {failure!r}") from failure

    def call(self, method, path, body=None, headers=(), login=..., **query):
        response = self.send(method, f"/v1/{path}", body, headers, login, **query)
        if response.status >= 300:
            raise Refused(f"{method} {path}: {response.body}")
        return response.data

    def partitions(self, topic):
        return self.call("GET", f"topics/{topic}")["partition_states"]

    def run_confirmed(self, *words):
        """Answers the question of a command, if it has one."""
        try:
            return self.run(*words)
        except Refused as refusal:
            if "--yes" not in str(refusal):
                raise
            return self.run(*words, "--yes")

    def restore_latest(self, topic, *flags):
        """If the backup has several topics of this name, it takes the point that the error names for the latest one."""
        try:
            return self.run_confirmed("topic", "restore", topic, *flags)
        except Refused as refusal:
            latest = re.search(r"or (\d+) for the later one", str(refusal))
            if not latest:
                raise
            return self.run_confirmed("topic", "restore", topic, *flags, "--point", latest[1])

    def run(self, *words):
        return self.system.run(*words, brokers=self.brokers)


class System:
    """Each kind sets `main`, the cluster that its applications use."""

    main = standby = None
    # The time is that of the end of the last disturbance, since 1970.
    is_schedule_disturbed, schedule_disturbed_ms = False, 0

    def __init__(self, directory, stack):
        self.directory, self.stack = directory, stack
        self.backup_key = directory / "backup.key"
        self.backup_key.write_text(secrets.token_hex(32))
        self.store, self.without_store = stack.enter_context(faulty_s3()), set()
        self.store.check_headers = self.check_access
        # A node that is killed resets its connections.
        self.store.handle_error = lambda *_: None

    @property
    def clusters(self):
        return [self.main, *([self.standby] if self.standby else [])]

    @contextlib.contextmanager
    def disturbing_the_schedule(self):
        """Meanwhile it may be silent, and its due times are not accounted for. It must still repeat none."""
        self.is_schedule_disturbed = True
        yield
        self.schedule_disturbed_ms = time.time() * 1000
        self.is_schedule_disturbed = False

    def supervise(self):
        """Starts the services again that have exited."""

    def check_access(self, _, headers):
        """The key of a node is its name."""
        key = re.search("Credential=([^/]*)", headers["Authorization"])[1]
        return error(503, "ServiceUnavailable") if key in self.without_store else None

    def variables(self, key):
        return {
            "PATH": os.environ["PATH"],
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.store.server_port}",
            "AWS_ACCESS_KEY_ID": key,
            "AWS_SECRET_ACCESS_KEY": "the secret of the store",
        }

    def operator_variables(self, brokers):
        return self.variables("operator") | {
            "XDG_CONFIG_HOME": str(self.directory),
            "LAMINARMQ_BROKERS": brokers,
            "LAMINARMQ_BACKUP_KEY_FILE": str(self.backup_key),
        }

    def run(self, *words, brokers):
        """Returns the output of a command."""
        return run_program([BINARY, *words], self.operator_variables(brokers)).stdout


def run_program(command, variables, input="", seconds=60):
    """Raises `Refused` unless the program exits with 0 within that time."""
    words = list(map(str, command))
    try:
        result = subprocess.run(words, env=variables, input=input, capture_output=True, text=True, timeout=seconds)
    except subprocess.TimeoutExpired as timeout:
        raise Refused(f"{words[1:3]} has not ended") from timeout
    panics.check(result.stderr, words)
    if result.returncode:
        raise Refused(f"{words[1:3]}: {result.stderr.strip()}")
    return result


def persistently(what, attempt, seconds=60):
    """Repeats an attempt that is refused, and returns its result."""

    def succeeds():
        with contextlib.suppress(Refused):
            return [attempt()]

    return eventually(what, succeeds, seconds)[0]
