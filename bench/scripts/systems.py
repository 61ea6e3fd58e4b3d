"""The systems that bench/peers measures. Each has `start`, and `measure`, which returns the figures of one round."""
import csv
import filecmp
import json
import os
import re
import secrets
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

import kafka_tools
import rounds
from loads import STORED_RECORDS, Load
from processes import BINARY, ROOT, TARGET, Failed, Servers, eventually, free_address, run

PEERS = f"{TARGET}/peers"
NATS_MODULES = {"nats-server": "github.com/nats-io/nats-server/v2@v2.15.4", "nats": "github.com/nats-io/natscli/nats@v0.5.1"}
PERCENTILES = ("p50", "p99", "p99.9")
JAVA = ["java", "-cp", f"{PEERS}/lib/*", f"-Dlog4j2.configurationFile={ROOT}/ci/ecosystem/log4j2.properties"]
# A topic is replaced after this many bytes of values, so that a warm-up cannot fill the disk.
TOPIC_BYTES_MAX = 4 << 30
# A round with expiring segments lasts for one interval of laminarmq's checks. Its topic keeps more, so that it can be read back.
EXPIRING_ROUND_SECONDS, RETAINED_SECONDS = 30, 34
KAFKA_RETENTION_CHECK_SECONDS = 10


def need(program, package):
    if not shutil.which(program):
        raise Failed(f"{program} is missing: install {package}, or select other systems with --systems")


def install_nats_program(program: str) -> None:
    """Replaces a program that was built from another version."""
    module, installed = NATS_MODULES[program], Path(PEERS, f"{program}.module")
    if not installed.exists() or installed.read_text() != module:
        need("go", "golang")
        subprocess.run(["go", "install", module], env={**os.environ, "GOBIN": PEERS}, check=True)
        installed.write_text(module)


class System(Servers):
    # Another product, which gets a full warm-up.
    is_peer = False

    def __init__(self, directory: str, load: Load) -> None:
        super().__init__(directory)
        self.load, self.address = load, None
        self.warm_paths: set[tuple[str, bool, bool]] = set()

    @staticmethod
    def install():
        pass

    @staticmethod
    def release() -> str:
        """The name and version of another product, as `install` has left it."""
        return ""

    @staticmethod
    def supports(_load):
        return True

    def start(self) -> None:
        raise NotImplementedError

    def switch(self, load: Load) -> None:
        """Removes the data of the previous load. The processes stay, so that they stay warm."""
        self.load = load
        self.reset_memory_peak()

    def round(self, seconds: float) -> rounds.Figures:
        return rounds.fill(self.measure, seconds) if self.load.reads_only else self.measure(seconds)

    def measured_round(self, seconds: float) -> rounds.Figures:
        if not self.load.expires:
            return self.round(seconds)
        # Meanwhile Kafka deletes what its last round has left.
        self.round(KAFKA_RETENTION_CHECK_SECONDS)
        return self.round(EXPIRING_ROUND_SECONDS)

    def warm_up(self, title: str) -> list[rounds.Figures]:
        load = self.load
        if not self.is_peer and not load.java:
            return [self.round(rounds.ROUND_SECONDS_MIN)]
        # Writes do not warm the code of reads, nor does a fixed rate that of a full load. A Java client is new for each load.
        path = ("cached" if load.tool == "consumer" else load.mode, load.is_large, bool(load.rate))
        is_warm = path in self.warm_paths and not load.java
        self.warm_paths.add(path)
        return rounds.warm_up(title, self.round, 0 if is_warm else rounds.WARM_UP_SECONDS_MIN)

    def syncs(self) -> bool:
        return self.load.sync

    def stored(self):
        return "synced to disk" if self.syncs() else "in the page cache"

    def acknowledgement(self):
        return self.stored() + (" on two of three nodes" if self.load.replicas > 1 else "")

    def shape(self):
        """The arguments of the load generator."""
        load = self.load
        return ["--record-size", load.size, "--batch-size", load.batch, "--producers", load.connections,
                "--in-flight", load.in_flight, *(["--rate", load.rate] if load.rate else [])]

    def figures(self, records, seconds, cpu_seconds, latency_us=None):
        latency = {name: latency_us[name] / 1000 for name in PERCENTILES} if latency_us else {}
        return {"rate": records / seconds, "cpu": cpu_seconds / records * 1e6, "memory": self.memory_mib(), "seconds": seconds,
                **latency}

    def generated_figures(self, report: dict, part: dict, cpu_seconds: float, latency: str) -> rounds.Figures:
        """Those of a part of the load generator's report."""
        figures = self.figures(part["records"], part["seconds"], cpu_seconds, part[latency])
        return figures | {"switches": report["context_switches"] / part["records"]}


class KafkaProtocol(System):
    """A broker that `laminarmq bench` measures. It fails unless it reads back exactly the acknowledged records."""
    topic, topics, topic_bytes = None, 0, 0
    # The flags with which commands connect.
    login = ()
    # The process of a Java load. It runs for all rounds, so that it stays warm.
    java = None

    def __exit__(self, *_: object) -> None:
        self.stop_java()
        self.kill()

    def stop_java(self) -> None:
        if self.java:
            self.java.kill()
            self.java.communicate()
            self.java = None

    def switch(self, load: Load) -> None:
        self.stop_java()
        if self.topic:
            self.delete()
        super().switch(load)

    def java_program(self) -> list[object]:
        load = self.load
        if load.mode == "transactions":
            return [f"{ROOT}/bench/scripts/Transactions.java", self.address, self.topic, load.commit_ms, load.size]
        return [f"{ROOT}/bench/scripts/Latency.java", self.address, self.topic, load.mode, load.rate, load.size]

    def measure_java(self, seconds: float) -> dict[str, float]:
        if not self.java:
            Kafka.install()
            command = [*JAVA, *self.java_program()]
            self.java = subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        before = self.cpu_seconds()
        print(seconds, self.topic, file=self.java.stdin, flush=True)
        for line in self.java.stdout:
            if line == "measured\n":
                cpu = self.cpu_seconds() - before
            elif line.startswith("{"):
                report = json.loads(line)
                self.limit_topic(report["records"])
                return self.figures(report["records"], report["seconds"], cpu, report)
        raise Failed("the Java clients failed")

    def measure_tool(self, seconds: float) -> rounds.Figures:
        """Each round has a new topic, so that the consumer reads it from the page cache, and the records can be counted."""
        load = self.load
        Kafka.install()
        tools = kafka_tools.Tools(JAVA, self.address, self.topic)
        per_second = kafka_tools.ROUND_TRIPS_PER_SECOND if load.tool == "latency" else kafka_tools.RECORDS_PER_SECOND
        # Whole batches, of about the size that Kafka's producer makes.
        batch = 16
        records = max(1, int(seconds * per_second) // batch) * batch
        if load.tool == "consumer":
            self.command("bench", "--topic", self.topic, "--records", records, "--record-size", load.size, "--batch-size", batch,
                         "--producers", 4, "--verify", "false")
            os.sync()
        tests = {"producer": lambda: tools.producer(records, load.size), "consumer": lambda: tools.consumer(records),
                 "latency": lambda: tools.latency(records, load.size)}
        before = self.cpu_seconds()
        result = tests[load.tool]()
        figures = self.figures(records, result.seconds, self.cpu_seconds() - before, result.latency_us)
        if load.tool == "producer":
            report, _ = self.generate("-b", self.address, "--topic", self.topic, "--check", "none", "--mode", "consume")
            if report["consumed"]["records"] != records:
                raise Failed(f"consumed {report['consumed']['records']} of {records} records")
        self.delete()
        return figures

    def command(self, *arguments):
        return run(BINARY, *arguments, "-b", self.address, *self.login)

    def retention(self) -> list[str]:
        load = self.load
        kept = load.rate * load.size * RETAINED_SECONDS // load.partitions
        return ["-c", f"segment.bytes={16 << 20}", "-c", f"retention.bytes={kept}"] if load.expires else []

    def create(self):
        load = self.load
        self.topics += 1
        self.topic = f"load-{self.topics}"
        eventually(lambda: self.command("topic", "create", self.topic, "-p", load.partitions, "-r", load.replicas,
                                        *self.configs(), *self.retention()))
        eventually(lambda: self.command("topic", "describe", self.topic))
        if load.tool:
            return
        if load.reads_only:
            self.command("bench", "--topic", self.topic, "--records", STORED_RECORDS, *self.shape())
            os.sync()
        elif load.expires:
            self.command("bench", "--topic", self.topic, "--records", load.rate * RETAINED_SECONDS, "--record-size", load.size,
                         "--batch-size", 100, "--verify", "false")
            os.sync()
        elif load.partitions > 1 and not load.java:
            # Kafka creates the files of a partition after it has responded.
            self.command("bench", "--topic", self.topic, "--duration", "1s", *self.shape())
            os.sync()
        elif load.replicas > 1:
            # Kafka's followers may take a second to begin fetching a new partition.
            self.command("bench", "--topic", self.topic, "--records", 1, "--batch-size", 1)

    def measure(self, seconds):
        load = self.load
        if not self.topic:
            self.create()
        if load.java:
            return self.measure_java(seconds)
        if load.tool:
            return self.measure_tool(seconds)
        common = ["-b", self.address, "--topic", self.topic, "--check", "none", *self.login]
        if load.reads_only:
            if load.mode == "cold":
                self.evict()
            report, cpu = self.generate(*common, "--mode", "consume")
            part, latency = report["consumed"], "fetch_latency_us"
            if part["records"] != STORED_RECORDS:
                raise Failed(f"consumed {part['records']} of {STORED_RECORDS} records")
        else:
            mode, name, latency = (("both", "consumed", "end_to_end_latency_us") if load.mode == "tail" else
                                   ("produce", "produced", "latency_us"))
            report, cpu = self.generate(*common, "--mode", mode, "--duration", f"{seconds * 1000:.0f}ms", *self.shape())
            part = report[name]
            self.limit_topic(part["records"])
        return self.generated_figures(report, part, cpu, latency)

    def limit_topic(self, new_records: int) -> None:
        load = self.load
        self.topic_bytes += new_records * load.size * load.replicas
        if load.is_large or self.topic_bytes > TOPIC_BYTES_MAX and not load.expires:
            self.delete()

    def is_freeing(self) -> bool:
        """Whether a server has a deleted segment open."""
        return any(path.endswith(".log (deleted)") for path in self.open_files())

    def delete(self):
        """Deletes the topic, so that the kernel does not write it back while another system is measured."""
        topic, self.topic, self.topic_bytes = self.topic, None, 0
        if self.java:
            # Its clients would create the topic again, so they move to the next one first.
            self.create()
            self.measure_java(1)
        self.command("topic", "delete", topic)

        def is_deleted():
            folders = [parent for parent, _, _ in os.walk(self.directory)]
            if any(f"/{topic}-" in folder or folder.endswith(".deleted") for folder in folders) or self.is_freeing():
                raise Failed(f"the files of {topic} were not deleted")
        eventually(is_deleted)


class Laminarmq(KafkaProtocol):
    binary, nodes, flags, http = BINARY, None, (), "off"

    def start(self):
        count = self.load.replicas
        if not self.nodes:
            cluster = ",".join(f"{node}@{free_address()}" for node in range(1, count + 1))
            self.nodes = [[self.binary, "serve", "--listen", free_address(), "--http", self.http, "--data-dir", f"node-{node}",
                           *(["--cluster", cluster, "--node-id", node] if count > 1 else []), *self.flags]
                          for node in range(1, count + 1)]
        started = [self.spawn(*node, stdout=subprocess.PIPE) for node in self.nodes]
        self.address = ",".join(map(self.ready, started))

    def configs(self):
        return ["-c", "flush=sync" if self.load.sync else "flush=os"]


class Baseline(Laminarmq):
    """Another build of this broker."""
    binary = None


class Kafka(KafkaProtocol):
    is_peer = True
    more_settings = {}

    def syncs(self) -> bool:
        return self.load.all_sync or self.load.sync and not self.load.defaults

    @staticmethod
    def install():
        need("java", "default-jdk-headless")
        pom = f"{ROOT}/ci/ecosystem/pom.xml"
        if not os.path.exists(f"{PEERS}/pom.xml") or not filecmp.cmp(pom, f"{PEERS}/pom.xml", shallow=False):
            need("mvn", "maven")
            shutil.rmtree(f"{PEERS}/lib", ignore_errors=True)
            subprocess.run(["mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={PEERS}/lib",
                            "-DincludeScope=runtime"], check=True)
            shutil.copy(pom, PEERS)

    @staticmethod
    def release() -> str:
        [library] = Path(PEERS, "lib").glob("kafka-clients-*.jar")
        return f"Kafka {library.stem.removeprefix('kafka-clients-')}"

    def acknowledgement(self):
        return self.stored() + (" on all three nodes" if self.load.replicas > 1 else "")

    def start(self):
        # The heap and the collector of Kafka's start script.
        java = [*JAVA, "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"]
        controller, addresses = free_address(), [free_address() for _ in range(self.load.replicas)]
        for node, address in enumerate(addresses, 1):
            settings = {
                "process.roles": "broker,controller" if node == 1 else "broker",
                "node.id": node,
                "controller.quorum.voters": f"1@{controller}",
                "controller.listener.names": "CONTROLLER",
                "listeners": f"PLAINTEXT://{address}" + (f",CONTROLLER://{controller}" if node == 1 else ""),
                "log.dirs": f"{self.directory}/node-{node}",
                # Deleted topics are gone before the next round.
                "log.segment.delete.delay.ms": 100,
                "log.initial.task.delay.ms": 100,
                "log.retention.check.interval.ms": KAFKA_RETENTION_CHECK_SECONDS * 1000,
                **self.more_settings,
            }
            if self.load.replicas == 1:
                # With the defaults, groups and transactions need three brokers.
                settings |= {"offsets.topic.replication.factor": 1, "transaction.state.log.replication.factor": 1,
                             "transaction.state.log.min.isr": 1}
            settings |= {} if self.load.defaults else {
                # The kernel sizes the socket buffers, as for the other systems. Kafka's default is 100 KiB.
                "socket.send.buffer.bytes": -1,
                "socket.receive.buffer.bytes": -1,
                "replica.socket.receive.buffer.bytes": -1,
                "socket.listen.backlog.size": 1024,
            }
            path = f"{self.directory}/node-{node}.properties"
            with open(path, "w", encoding="utf-8") as file:
                file.writelines(f"{name}={value}\n" for name, value in settings.items())
            run(*java, "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format", "-t", "laminarmq-bench-peers0", "-c", path)
            self.spawn(*java, "kafka.Kafka", path)
        self.address = ",".join(addresses)

    def configs(self):
        return ["-c", "flush.messages=1"] if self.syncs() else []


class SingleNode:
    @staticmethod
    def supports(load: Load) -> bool:
        return load.replicas == 1 and not load.java and not load.tool


def certificate(directory: str) -> tuple[str, str]:
    """Makes a certificate that signs itself. Returns its file, and one that also has the key."""
    need("openssl", "openssl")
    cert, both = f"{directory}/cert.pem", f"{directory}/both.pem"
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", both, "-out", cert,
        "-subj", "/CN=bench", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE")
    Path(both).write_text(Path(both).read_text() + Path(cert).read_text())
    return cert, both


class LaminarmqTls(SingleNode, Laminarmq):
    def start(self) -> None:
        cert, both = certificate(self.directory)
        self.flags, self.login = ["--security", "ssl", "--tls-cert", cert, "--tls-key", both], ["--tls-ca", cert]
        super().start()


class KafkaTls(SingleNode, Kafka):
    def start(self) -> None:
        cert, both = certificate(self.directory)
        self.more_settings = {
            "listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "inter.broker.listener.name": "PLAINTEXT",
            "ssl.keystore.type": "PEM", "ssl.keystore.location": both, "ssl.truststore.type": "PEM", "ssl.truststore.location": cert}
        self.login = ["--tls-ca", cert]
        super().start()


class LaminarmqAcls(SingleNode, Laminarmq):
    """SASL without TLS. All 1000 ACLs are of the user that measures: half of them for names, and half for prefixes."""

    def start(self) -> None:
        password = Path(self.directory, "password")
        password.write_text(secrets.token_hex(12))
        self.flags = ["--security", "sasl_plaintext", "--admin-password-file", password]
        super().start()
        self.login = ["--security", "sasl_plaintext", "--password-file", password, "--user", "admin"]
        self.command("user", "create", "bench", "--new-password-file", password)
        others = [f"{'--topic' if number % 2 else '--topic-prefix'}=load-other-{number}" for number in range(999)]
        self.command("acl", "create", "--principal", "bench", "--operation", "all", "--topic-prefix", "load-", *others)
        self.login[-1] = "bench"


class Nats(System):
    """JetStream with file storage, measured with its own client. That counts the records that it reads, and does not compare them.

    It sends a window of records and waits for all of their acknowledgements; its latency is that of a window, from its first write.
    """
    # The client takes a number of records. The rate of the last round converts the time to it.
    last_rate, is_filled = 2000, False
    is_peer = True

    @staticmethod
    def install():
        for program in NATS_MODULES:
            install_nats_program(program)

    @staticmethod
    def release() -> str:
        return f"NATS {NATS_MODULES['nats-server'].rpartition('@v')[2]}"

    @staticmethod
    def supports(load):
        return load.partitions == 1 and load.mode != "tail" and not load.java and not load.tool

    def start(self):
        routes = [free_address() for _ in range(self.load.replicas)]
        for node, route in enumerate(routes, 1):
            self.address = free_address()
            sync = ", sync_interval: always" if self.load.sync else ""
            text = f'server_name: n{node}\nlisten: "{self.address}"\njetstream {{store_dir: "node-{node}"{sync}}}\n'
            if len(routes) > 1:
                urls = ", ".join(f'"nats://{other}"' for other in routes)
                text += f'cluster {{name: bench, listen: "{route}", routes: [{urls}]}}\n'
            with open(f"{self.directory}/node-{node}.conf", "w", encoding="utf-8") as file:
                file.write(text)
            self.spawn(f"{PEERS}/nats-server", "-c", f"node-{node}.conf")
        eventually(lambda: self.publish(self.load.connections, "--create", "--replicas", len(routes), "--maxbytes", "8GB"))
        self.purge()

    def switch(self, load: Load) -> None:
        self.purge()
        self.last_rate, self.is_filled = Nats.last_rate, False
        super().switch(load)

    def round(self, seconds: float) -> rounds.Figures:
        return rounds.fill(self.measure, seconds)

    def warm_up(self, title: str) -> list[rounds.Figures]:
        # Each read from the disk has a new process.
        return [self.round(rounds.ROUND_SECONDS_MIN)] if self.load.mode == "cold" else super().warm_up(title)

    def client(self, *arguments):
        return run(f"{PEERS}/nats", "--no-context", "--timeout", "20s", "-s", self.address, *arguments)

    def purge(self):
        self.client("stream", "purge", "benchstream", "-f")

    def bench(self, records, *arguments):
        path = f"{self.directory}/result.csv"
        before = self.cpu_seconds()
        output = self.client("bench", "js", *arguments, "--msgs", records, "--size", self.load.size, "--no-progress", "--csv", path)
        cpu = self.cpu_seconds() - before
        with open(path, encoding="utf-8") as file:
            clients = list(csv.DictReader(file))
        columns = {name: f"{name.upper()}LatencyMicroSecs" for name in PERCENTILES}
        latency = {name: statistics.median(float(client[column]) for client in clients)
                   for name, column in columns.items() if column in clients[0]}
        rate = int(re.search(r"stats: ([\d,]+) msgs/sec", output)[1].replace(",", ""))
        return self.figures(records, records / max(rate, 1), cpu, latency)

    def publish(self, records, *arguments):
        load = self.load
        if load.rate:
            how = ["async", "--batch", load.batch, "--throughput", load.rate]
        elif load.batch > 1:
            how = ["fast", "--batch", load.batch, "--max-outstanding-acks", load.in_flight]
        else:
            how = ["async", "--batch", load.in_flight]
        return self.bench(records, "pub", *how, "load", "--clients", load.connections, *arguments)

    def read(self, records):
        return self.bench(records, "ordered", "--batch", 1000)

    def measure(self, seconds):
        load = self.load
        step = load.connections * load.batch
        records = max(1, round(min(self.last_rate, load.rate or self.last_rate) * seconds / step)) * step
        records = min(records, TOPIC_BYTES_MAX // (load.size * step) * step)
        if load.reads_only:
            if not self.is_filled:
                self.publish(STORED_RECORDS)
                self.is_filled = True
            if load.mode == "cold":
                # The server has a cache of its own.
                self.restart()
                self.evict()
            figures = self.read(min(records, STORED_RECORDS))
        else:
            figures = self.publish(records)
            self.read(records)
            self.purge()
        self.last_rate = figures["rate"]
        return figures

    def restart(self):
        server = self.processes.pop()
        server.terminate()
        server.wait()
        self.spawn(*server.args)
        eventually(lambda: self.client("stream", "info", "benchstream"))


class Limit(System):
    """Programs that only move the same bytes between sockets and files. With many partitions, they write one file unless they sync."""

    @staticmethod
    def install() -> None:
        subprocess.run(["cargo", "build", "--release", "--locked", "-p", "laminarmq-bench", "--bins"], cwd=ROOT, check=True)

    @staticmethod
    def supports(load):
        if load.defaults:
            return load.replicas == 1 and load.sync and not (load.java or load.tool or load.rate or load.all_sync)
        return load.mode != "tail" and (load.replicas == 1 or load.is_large and load.sync)

    def switch(self, load: Load) -> None:
        self.kill()
        self.load = load
        self.start()

    def program(self, name, *arguments):
        return self.ready(self.spawn(f"{TARGET}/release/limit-{name}", *arguments, stdout=subprocess.PIPE))

    def start(self):
        if self.load.reads_only:
            self.address = self.program("source", "--file", "source", "--bytes", STORED_RECORDS * self.load.size)

    def start_sinks(self) -> str:
        """Returns the address of the first one."""
        load = self.load
        if load.is_lone:
            return self.ready(self.spawn(sys.executable, f"{ROOT}/bench/scripts/lone_sink.py", "sinks", stdout=subprocess.PIPE))
        if load.sync and load.partitions > 1:
            return self.program("sink", "--dir", "sinks/0", "--sync", "--partitions", load.partitions)
        flags = (["--sync"] if load.sync else []) + ([] if load.is_large else ["--shared"])
        others = [self.program("sink", "--dir", f"sinks/{node}", *flags) for node in range(1, load.replicas)]
        return self.program("sink", "--dir", "sinks/0", *flags, *(["--to", *others] if others else []))

    def measure(self, seconds):
        load = self.load
        if load.reads_only:
            if load.mode == "cold":
                self.evict()
            report, cpu = self.generate("--raw-source", self.address, "--bytes", STORED_RECORDS * load.size)
            return self.figures(report["raw_read"]["bytes"] / load.size, report["raw_read"]["seconds"], cpu)
        report, cpu = self.generate("--raw-sink", self.start_sinks(), "--duration", f"{seconds * 1000:.0f}ms", *self.shape())
        figures = self.generated_figures(report, report["produced"], cpu, "latency_us")
        self.kill()
        shutil.rmtree(f"{self.directory}/sinks")
        return figures


SYSTEMS = {"laminarmq": Laminarmq, "baseline": Baseline, "kafka": Kafka, "nats": Nats, "limit": Limit,
           "laminarmq-tls": LaminarmqTls, "kafka-tls": KafkaTls, "laminarmq-acls": LaminarmqAcls}
