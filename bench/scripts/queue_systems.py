"""The systems that bench/queues measures, each as one node. Their clients are bench/jobs and celery_load.py."""
# mypy: allow-untyped-calls

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import systems
from loads import Load
from processes import ROOT, Failed, eventually, free_address, run
from rounds import Figures
from systems import JAVA, PEERS, System, install_nats_program, need

GENERATOR = f"{PEERS}/jobs"
CELERY_PACKAGES, CELERY_PREFIX = ["celery[redis]==5.7.0"], f"{PEERS}/celery"
RABBITMQ_VERSION, REDIS_VERSION = "4.2.5", "8.8.0"
# The settings of the servers: one node, which syncs if it does so by default.
DEFAULTS = Load("queues", sync=True, defaults=True)
# Accepted jobs stay in a log. This deletes them, so that a warm-up cannot fill the disk.
RETENTION = ["-c", "retention.ms=20s", "-c", "segment.bytes=64MiB"]


@dataclass(frozen=True)
class Workers:
    count: int
    # The most jobs that a worker holds.
    batch: int

    @property
    def name(self) -> str:
        return f"{self.count}-{'single' if self.batch == 1 else 'batches'}"

    def runs_on(self, system: QueueSystem) -> bool:
        return bool(system.protocol)

    def command(self, system: QueueSystem) -> list[str]:
        flags = [f"-protocol={system.protocol}", f"-address={system.address}", f"-queue={self.name}"]
        return [GENERATOR, *flags, f"-workers={self.count}", f"-batch={self.batch}", *system.client_flags]


class CeleryWorker:
    name = "celery"

    def runs_on(self, system: QueueSystem) -> bool:
        return bool(system.celery_url)

    def command(self, system: QueueSystem) -> list[str]:
        variables = [f"PYTHONPATH={ROOT}/workers/python:{ROOT}/bench/scripts", f"CELERY_BROKER_URL={system.celery_url}"]
        return ["env", "--chdir", system.directory, *variables, f"{CELERY_PREFIX}/bin/python", "-B", "-m", "celery_load"]


type Clients = Workers | CeleryWorker


def install_clients() -> None:
    need("go", "golang")
    subprocess.run(["go", "build", "-buildvcs=false", "-o", GENERATOR, "."], cwd=f"{ROOT}/bench/jobs", check=True)
    subprocess.run([sys.executable, "-m", "venv", CELERY_PREFIX], check=True)
    subprocess.run([f"{CELERY_PREFIX}/bin/pip", "install", "-q", "--disable-pip-version-check", *CELERY_PACKAGES], check=True)


def conda_programs(name: str, package: str) -> str:
    """Installs the package unless it is there, and returns the directory of its programs."""
    return subprocess.check_output([f"{ROOT}/ci/conda", name, package], text=True).strip() + "/bin"


def await_port(address: str) -> None:
    def connect() -> None:
        host, port = address.split(":")
        with socket.socket() as probe:
            if probe.connect_ex((host, int(port))):
                raise Failed(f"no server has started on {address}")

    eventually(connect)


class QueueSystem(System):
    # For bench/jobs, and for Celery. Empty: that client cannot use the system.
    protocol = celery_url = ""
    # What the acknowledgements of a job and of an outcome mean.
    guarantee: str
    client_flags: tuple[str, ...] = ()
    # Whether the server optimizes its code for the load while it runs.
    adapts = False
    generator: subprocess.Popen[str] | None = None

    def __exit__(self, *_: object) -> None:
        self.stop_workers()
        self.kill()

    def create_queue(self, name: str) -> None:
        """Unless the generator does that."""

    def start_workers(self, workers: Clients) -> None:
        """They stay connected for all rounds of their load."""
        self.stop_workers()
        self.reset_memory_peak()
        self.create_queue(workers.name)
        self.generator = subprocess.Popen(
            workers.command(self), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0
        )

    def stop_workers(self) -> None:
        if self.generator:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.generator.pid, signal.SIGKILL)
            self.generator.communicate()
            self.generator = None

    def work(self, seconds: float) -> Figures:
        assert self.generator and self.generator.stdout
        earlier_switches, before = self.context_switches(), self.cpu_seconds()
        print(seconds, file=self.generator.stdin, flush=True)
        if not (line := self.generator.stdout.readline()):
            raise Failed(f"the clients of {type(self).__name__} failed")
        report = json.loads(line)
        figures = self.figures(report["jobs"], report["seconds"], self.cpu_seconds() - before)
        return {**report, **figures, "switches": self.context_switches_since(earlier_switches) / report["jobs"]}


class Laminarmq(QueueSystem, systems.Laminarmq):
    protocol, guarantee = "kafka", "jobs, deliveries and outcomes synced"

    def start(self) -> None:
        self.http = free_address()
        self.celery_url = f"laminarmq://{self.http}"
        super().start()

    def create_queue(self, name: str) -> None:
        self.command("queue", "create", name, "-p", 1, *RETENTION)


class Kafka(QueueSystem, systems.Kafka):
    protocol, guarantee = "kafka", "jobs and outcomes in the page cache"
    adapts = True
    # With the defaults, share groups need three brokers, and have at most 200 members.
    more_settings = {
        "offsets.topic.replication.factor": 1,
        "share.coordinator.state.topic.replication.factor": 1,
        "share.coordinator.state.topic.min.isr": 1,
        "group.share.max.size": 1000,
    }

    def create_queue(self, name: str) -> None:
        # Its retention also deletes unfinished jobs, so it goes by a size that those never reach.
        retention = ["-c", "retention.bytes=256MiB", "-c", "segment.bytes=64MiB"]
        eventually(lambda: self.command("topic", "create", name, "-p", 1, "-r", 1, *retention))
        tool = [*JAVA, "-XX:TieredStopAtLevel=1", "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", self.address]
        run(*tool, "--alter", "--group", name, "--add-config", "share.auto.offset.reset=earliest")


class Nats(QueueSystem):
    protocol, guarantee = "nats", "jobs in the page cache; outcomes have no response"
    sync_setting = ""

    @staticmethod
    def install() -> None:
        install_nats_program("nats-server")

    @staticmethod
    def release() -> str:
        return systems.Nats.release()

    def start(self) -> None:
        self.address = address = free_address()
        Path(self.directory, "nats.conf").write_text(f'listen: "{address}"\njetstream {{store_dir: "data"{self.sync_setting}}}\n')
        self.spawn(f"{PEERS}/nats-server", "-c", "nats.conf")
        await_port(address)


class SyncedNats(Nats):
    # An outcome removes its job from the stream. The state of the consumer, with the deliveries, is written in the background.
    guarantee, sync_setting = "jobs and outcomes synced; deliveries are not", ", sync_interval: always"
    client_flags = ("-confirm",)


class RabbitMq(QueueSystem):
    protocol, guarantee = "amqp", "jobs synced; outcomes have no response"

    @staticmethod
    def install() -> str:
        return conda_programs("rabbitmq", f"rabbitmq-server={RABBITMQ_VERSION}")

    @staticmethod
    def release() -> str:
        return f"RabbitMQ {RABBITMQ_VERSION}"

    def start(self) -> None:
        self.address = address = free_address()
        self.celery_url = f"amqp://{address}"
        names, distribution = free_address(), free_address()
        home = Path(self.directory)
        (home / "rabbitmq.conf").write_text(f"listeners.tcp.1 = {address}\ndistribution.listener.interface = 127.0.0.1\n")
        (home / "plugins").write_text("[].\n")
        variables = {
            "PATH": os.pathsep.join([self.install(), *os.get_exec_path()]),
            "HOME": home,
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": names.split(":")[1],
            "ERL_FLAGS": "-kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_DIST_PORT": distribution.split(":")[1],
            "RABBITMQ_NODENAME": "bench@localhost",
            "RABBITMQ_CONFIG_FILE": home / "rabbitmq.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": home / "plugins",
            "RABBITMQ_MNESIA_BASE": home / "data",
            "RABBITMQ_LOG_BASE": home / "logs",
            # The script then replaces itself with the server, whose time and memory are to be measured.
            "RUNNING_UNDER_SYSTEMD": "true",
        }
        env = ["env", *(f"{name}={value}" for name, value in variables.items())]
        self.spawn(*env, "epmd")
        await_port(names)
        self.spawn(*env, "rabbitmq-server")
        await_port(address)


class Redis(QueueSystem):
    guarantee = "jobs, deliveries and outcomes synced"

    @staticmethod
    def install() -> str:
        return conda_programs("redis", f"redis-server={REDIS_VERSION}")

    @staticmethod
    def release() -> str:
        return f"Redis {REDIS_VERSION}"

    def start(self) -> None:
        self.address = address = free_address()
        self.celery_url = f"redis://{address}"
        host, port = address.split(":")
        durability = ["--appendonly", "yes", "--appendfsync", "always", "--save", ""]
        self.spawn(f"{self.install()}/redis-server", "--bind", host, "--port", port, *durability)
        await_port(address)


SYSTEMS: dict[str, type[QueueSystem]] = {
    "laminarmq": Laminarmq,
    "kafka": Kafka,
    "rabbitmq": RabbitMq,
    "nats": Nats,
    "nats-sync": SyncedNats,
    "redis": Redis,
}
