"""kafka-python, kcat and the commands. They get only an address, a login, and what makes them report their results."""

import json
import re
import subprocess
import time

from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer
from kafka.errors import KafkaError

from tests.harness.programs import BINARY
from tests.whole_system.application import QUEUE, Application
from tests.whole_system.ledger import check_delivery, require
from tests.whole_system.system import Refused, run_program


class Client(Application):
    """An application of one topic or queue."""

    failures = (Refused, KafkaError)

    def __init__(self, system, ledger, topic, group=None):
        super().__init__(system, ledger)
        self.topic, self.group = topic, group
        self.name = f"{self.name} of {topic}" + (f" in the group {group}" if group else "")

    def note_record(self, name, partition, offset):
        self.ledger.topics[self.topic].places[name] = (partition, offset)

    def python_settings(self):
        settings, login = {"bootstrap_servers": self.cluster.brokers}, self.cluster.login
        if login:
            settings |= {"security_protocol": "SASL_SSL", "ssl_cafile": self.cluster.ca_file, "sasl_mechanism": "SCRAM-SHA-512"}
            settings |= {"sasl_plain_username": login["sasl.username"], "sasl_plain_password": login["sasl.password"]}
        return settings

    def write_with(self, *words):
        """Runs a command that writes one record, and returns its place."""
        [written] = json.loads(self.cluster.run(*words, "--json"))["partitions"]
        return written["partition"], written["first_offset"]


class PythonProducer(Client):
    """It does not wait for a response before it sends the next record."""

    pause = 0.2
    producer = None

    def step(self):
        self.producer = self.producer or KafkaProducer(**self.python_settings())
        name = self.ledger.new_name()
        self.producer.send(self.topic, name.encode()).add_callback(self.note, name).add_errback(self.note_failure)

    def note(self, name, stored):
        self.note_record(name, stored.partition, stored.offset)
        self.progressed_at = time.monotonic()

    def note_failure(self, failure):
        self.last_failure = repr(failure)

    def close(self):
        if self.producer:
            self.producer.close()


class PythonConsumer(Client, ConsumerRebalanceListener):
    """Its progress is an acknowledged commit beyond the previous one. A new group begins at the end of the topic."""

    consumer, finished_below = None, {}

    def step(self):
        if self.consumer is None:
            settings = {"group_id": self.group, "default_offset_commit_callback": self.note_commit}
            self.consumer = KafkaConsumer(**self.python_settings(), **settings)
            self.consumer.subscribe([self.topic], listener=self)
        for records in self.consumer.poll(500).values():
            for record in records:
                check_delivery(self.group, self.finished_below, record.partition, record.offset)
                self.ledger.groups[self.group].consumed.add(record.value.decode())

    def on_partitions_revoked(self, _):
        pass

    def on_partitions_assigned(self, _):
        self.finished_below = dict(self.ledger.groups[self.group].commits)

    def note_commit(self, offsets, response):
        if isinstance(response, Exception):
            self.last_failure = repr(response)
            return
        commits = self.ledger.groups[self.group].commits
        for partition, commit in offsets.items():
            if commit.offset > commits.get(partition.partition, -1):
                commits[partition.partition] = commit.offset
                self.progressed_at = time.monotonic()

    def close(self):
        if self.consumer:
            self.consumer.close()


class Kcat(Client):
    """Writes a record, and reads it back."""

    pause = 1

    def step(self):
        name = self.ledger.new_name()
        report = self.kcat("-P", "-vv", "-k", name, input=name).stderr
        place = re.search(r"delivered to partition (\d+) \(offset (\d+)\)", report)
        require(place, f"kcat exits with 0, but has not delivered its record: {report}")
        self.note_record(name, int(place[1]), int(place[2]))
        return name in self.kcat("-C", "-e").stdout.split()

    def kcat(self, *words, input=""):
        login = ["-F", self.cluster.kcat_file] if self.cluster.login else []
        command = ["kcat", *login, "-b", self.cluster.brokers, "-t", self.topic, *words]
        # It would retry for five minutes.
        return run_program(command, self.system.variables("kcat"), input, seconds=20)


class Produce(Client):
    pause = 1

    def step(self):
        name = self.ledger.new_name()
        self.note_record(name, *self.write_with("produce", self.topic, "-k", name, "--value", name))
        return True


class Send(Client):
    pause = 1

    def step(self):
        name = self.ledger.new_name()
        place = self.write_with("queue", "send", self.topic, "--value", name)
        with self.ledger.jobs_lock:
            self.ledger.jobs[name] = place
        return True


class Service(Client):
    """A command that runs until it is stopped, and that is started again if it exits."""

    pause = 0.5
    process = None

    def step(self):
        if self.process is None:
            self.start()
        has_exited = self.process.poll() is not None
        has_progressed = self.take_output()
        if has_exited:
            self.note_exit(self.process.returncode)
            self.output.close()
            self.process = None
        return has_progressed

    def start(self):
        path = self.system.directory / self.name.replace(" ", "-")
        self.log = path.with_suffix(".log")
        variables = self.system.operator_variables(self.cluster.brokers)
        with open(path, "w") as output, open(self.log, "a") as log:
            self.process = subprocess.Popen([BINARY, *self.words()], env=variables, stdout=output, stderr=log)
        self.output, self.partial_line = open(path), ""

    def new_lines(self):
        *lines, self.partial_line = (self.partial_line + self.output.read()).split("\n")
        return lines

    def note_exit(self, status):
        if status:
            self.last_failure = f"it has exited with {status}: {self.log.read_text()[-300:]}"

    def close(self):
        if self.process:
            self.process.terminate()
            self.process.wait()
            self.try_step()


class Consume(Service):
    """The exit code 0 acknowledges the commit of all that it has printed."""

    def words(self):
        return ["consume", self.topic, "-g", self.group, "-o", "start", "--json"]

    def start(self):
        self.positions = {}
        super().start()

    def take_output(self):
        group, records = self.ledger.groups[self.group], list(map(json.loads, self.new_lines()))
        for record in records:
            check_delivery(self.group, group.commits, record["partition"], record["offset"])
            group.consumed.add(str(record["value"]))
            self.positions[record["partition"]] = record["offset"] + 1
        return bool(records)

    def note_exit(self, status):
        super().note_exit(status)
        if status == 0:
            self.ledger.groups[self.group].commits.update(self.positions)


class ConsumeToEnd(Consume):
    """As a script that runs periodically."""

    def words(self):
        return [*super().words(), "-e"]


class Work(Service):
    """Its command rejects one job in five. A job is finished once it has run, and the broker reports it as finished."""

    SCRIPT = 'name=$(cat); echo "ran $name"; case $name in *[05]) exit 65; esac'

    def words(self):
        return ["queue", "work", self.topic, "--", "sh", "-c", self.SCRIPT]

    def take_output(self):
        ledger = self.ledger
        # The broker is asked first, because a job may run again until it is finished.
        finished = self.ask_for_finished_jobs()
        for name in [line.removeprefix("ran ") for line in self.new_lines() if line.startswith("ran ")]:
            require(name not in ledger.finished, f"the finished job {name} runs again")
            ledger.started.add(name)
        ledger.finished |= finished
        ledger.rejected |= {name for name in finished if name[-1] in "05"}
        return bool(finished)

    def ask_for_finished_jobs(self):
        finished = set()
        try:
            for name in self.ledger.unfinished_jobs() & self.ledger.started:
                place = "{}-{}".format(*self.ledger.jobs[name])
                if self.cluster.call("GET", f"queues/{self.topic}/jobs/{place}")["state"] == "finished":
                    finished.add(name)
        except Refused as refusal:
            self.last_failure = str(refusal)
        return finished


# The class, the topic and the group of each application.
READERS = [(PythonConsumer, "orders", "shipping"), (Consume, "events", "billing"), (ConsumeToEnd, "events", "reports")]
READERS += [(Work, QUEUE, QUEUE)]
WRITERS = [(PythonProducer, "orders", None), (Produce, "events", None), (Kcat, "clicks", None), (Send, QUEUE, None)]
