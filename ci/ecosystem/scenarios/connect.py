"""Kafka Connect in distributed mode, with the file connectors: one of two workers is killed, then all are replaced."""
import json
import signal
import urllib.error
import urllib.request

from common import free_ports
from testbed import Failed, eventually, java

IS_SHORT = False
LINES = 2000
SETTINGS = """
bootstrap.servers={address}
group.id=connect
listeners=http://127.0.0.1:{port}
rest.advertised.host.name=127.0.0.1
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
config.storage.replication.factor={replicas}
offset.storage.replication.factor={replicas}
status.storage.replication.factor={replicas}
offset.flush.interval.ms=1000
scheduled.rebalance.max.delay.ms=1000
session.timeout.ms=6000
heartbeat.interval.ms=1000
"""


class Worker:
    def __init__(self, bed, name, waits=True):
        self.bed, self.name, (self.port,) = bed, name, free_ports(1)
        settings = bed.write(f"{name}.properties", SETTINGS.format(address=bed.address, port=self.port, replicas=bed.replicas)
                             + bed.connect_login)
        self.process = bed.start(name, java("org.apache.kafka.connect.cli.ConnectDistributed", settings))
        if waits:
            eventually(f"{name} starts", lambda: self.get("/connectors") is not None)

    def get(self, path, body=None):
        """The response of the worker, or None if it is not ready: workers reject requests during a rebalance."""
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", body and json.dumps(body).encode(),
                                         {"Content-Type": "application/json"})
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            if error.code in (404, 409, 500, 503):
                return None
            raise Failed(f"{path}: {error.read().decode()}") from error
        except OSError:
            if self.process.poll() is not None:
                raise Failed(f"{self.name} exited:\n{self.bed.last_lines(self.name)}") from None
            return None

    def owner(self, connector):
        """The address of the worker that runs the task of a connector."""
        status = self.get(f"/connectors/{connector}/status") or {"tasks": []}
        running = [task["worker_id"] for task in status["tasks"] if task["state"] == "RUNNING"]
        return running[0] if running else None


def position(worker, connector):
    """The committed offset of a connector: a position in the file, or an offset in the topic."""
    offsets = (worker.get(f"/connectors/{connector}/offsets") or {"offsets": []})["offsets"]
    return next(iter(offsets[0]["offset"].values())) if offsets else 0


def observe(bed):
    source, sink = f"{bed.directory}/source.txt", f"{bed.directory}/sink.txt"
    written = []

    def write():
        lines = [f"line {number}" for number in range(len(written), len(written) + LINES)]
        written.extend(lines)
        with open(source, "a", encoding="utf-8") as file:
            file.write("".join(f"{line}\n" for line in lines))

    def arrived(worker):
        """Waits until the sink has all lines, and the offsets of both connectors are committed."""
        with open(source, "rb") as file:
            size = len(file.read())
        eventually("all lines are in the sink", lambda: len(sink_lines()) >= len(written))
        eventually("the position in the source is committed", lambda: position(worker, "source") == size)
        eventually("the offset of the sink is committed", lambda: position(worker, "sink") >= len(written))
        lines = sink_lines()
        return f"{len(set(written) - set(lines))} lines lost, {len(lines) - len(set(lines))} duplicated"

    def sink_lines():
        try:
            with open(sink, encoding="utf-8") as file:
                return file.read().splitlines()
        except FileNotFoundError:
            return []

    write()
    workers = [Worker(bed, "worker-1"), Worker(bed, "worker-2")]
    file_connector = "org.apache.kafka.connect.file.FileStream"
    for connector, config in {
            "source": {"connector.class": f"{file_connector}SourceConnector", "file": source, "topic": "connect-lines"},
            "sink": {"connector.class": f"{file_connector}SinkConnector", "file": sink, "topics": "connect-lines"}}.items():
        request = {"name": connector, "config": {"tasks.max": "1", **config}}
        eventually(f"{connector} is created", lambda: workers[0].get("/connectors", request))  # pylint: disable=W0640
    yield "file source and sink, two workers", arrived(workers[0])

    owner = eventually("the source runs", lambda: workers[0].owner("source"))
    workers.sort(key=lambda worker: owner.endswith(f":{worker.port}"))
    bed.stop(workers[1].process, signal.SIGKILL)
    write()
    yield "the worker with the source is killed", arrived(workers[0])

    bed.stop(workers[0].process)
    write()
    worker = Worker(bed, "worker-3")
    yield "a new worker continues after all others stopped", arrived(worker)
    tasks = {name: eventually(f"{name} runs", lambda: worker.owner(name)) and "running"  # pylint: disable=W0640
             for name in sorted(worker.get("/connectors"))}
    yield "connectors from the compacted topics", tasks
