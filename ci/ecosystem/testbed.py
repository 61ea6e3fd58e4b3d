"""The brokers under test, and the programs that a scenario runs at one of them.

The clients of the scenarios themselves are those of the drills (librdkafka).
"""
import base64
import os
import re
import shlex
import signal
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(f"{ROOT}/ci/drills")
import common  # pylint: disable=wrong-import-position
from common import Failed, eventually  # pylint: disable=wrong-import-position,unused-import

DIRECTORY = os.environ["ECOSYSTEM_DIR"]
# Heap of a JVM in MiB; those of brokers, and those that run an application.
BROKER_HEAP, HEAP = 384, 256
STOP_SECONDS = 30


def java(main, *arguments, heap=HEAP, options=(), installation=DIRECTORY):
    """The command that runs a class of Kafka or of src/, or one of another installation."""
    return ["java", f"-Xmx{heap}m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto", *options,
            f"-Dlog4j2.configurationFile={ROOT}/ci/ecosystem/log4j2.properties",
            "-cp", f"{installation}/classes:{installation}/lib/*", main, *map(str, arguments)]


class Processes:
    """Starts processes, and ends all of them."""

    def __init__(self, directory):
        self.directory, self.running = directory, []

    def start(self, name, command, **options):
        """Starts a program in a process group of its own. Its errors, and its output unless piped, go to the log NAME."""
        with open(self.log(name), "ab") as log:
            process = subprocess.Popen(command, **{"cwd": self.directory, "stdin": subprocess.DEVNULL, "stdout": log,
                                                   "stderr": log, "start_new_session": True, **options})
        self.running.append(process)
        return process

    def write(self, name, text):
        """Writes a file into the directory of the programs. Returns its path."""
        with open(f"{self.directory}/{name}", "w", encoding="utf-8") as file:
            file.write(text)
            return file.name

    def log(self, name):
        return f"{self.directory}/{name}.log"

    def last_lines(self, name, count=15):
        with open(self.log(name), encoding="utf-8", errors="replace") as log:
            return "".join(log.readlines()[-count:])

    def run(self, name, command, seconds=common.WAIT, **options):
        """Runs a program to its end. Returns its output."""
        process = self.start(name, command, stdout=subprocess.PIPE, text=True, **options)
        try:
            output, _ = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired as error:
            self.stop(process, signal.SIGKILL)
            raise Failed(f"{name} did not end within {seconds} s:\n{self.last_lines(name)}") from error
        if process.returncode:
            raise Failed(f"{name} exited with status {process.returncode}: {output}\n{self.last_lines(name)}")
        return output

    def stop(self, process, how=signal.SIGTERM):
        """Ends a process and its children."""
        if process.poll() is None:
            os.killpg(process.pid, how)
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

    def stop_all(self):
        for process in reversed(self.running):
            self.stop(process)
        self.running.clear()


def kafka(processes, name="kafka"):
    """Starts an Apache Kafka broker. Returns its address."""
    directory = f"{processes.directory}/{name}"
    os.mkdir(directory)
    process = processes.start(name, java("KafkaBroker", directory, heap=BROKER_HEAP), stdout=subprocess.PIPE, text=True)
    for line in process.stdout:
        if line.startswith("ready "):
            return line.split()[1]
    raise Failed(f"Kafka did not start:\n{processes.last_lines(name)}")


def laminarmq(directory, nodes):
    """Starts a broker, or a cluster. Returns the addresses."""
    arguments = ["--group-initial-rebalance-delay", "0"]
    os.mkdir(f"{directory}/laminarmq")
    if nodes == 1:
        cluster = [common.Node(f"{directory}/laminarmq/node-1", arguments=arguments)]
    else:
        cluster = common.cluster(f"{directory}/laminarmq", arguments=arguments)
    common.start_all(cluster)
    return common.addresses(cluster)


class Testbed(Processes):
    """A broker, and the programs that a scenario runs at it."""
    # More settings of the workers of Kafka Connect.
    connect_login = ""

    def __init__(self, directory, address, replicas):
        super().__init__(directory)
        self.address, self.replicas, self.tools = address, replicas, None

    def tool(self, line, text="", broker=None):
        """Runs one of Kafka's command-line tools, with `text` as its standard input. Returns its status and its output.

        The address of the broker is added at the end, if the line does not have BROKER elsewhere.
        """
        if self.tools is None or self.tools.poll() is not None:
            self.tools = self.start("tools", java("Tools"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        if "BROKER" not in line:
            line += " --bootstrap-server BROKER"
        name, *arguments = shlex.split(line.replace("BROKER", broker or self.address))
        words = [name, text, *arguments]
        encoded = "\t".join("=" + base64.b64encode(word.encode()).decode() for word in words)
        self.tools.stdin.write(encoded + "\n")
        self.tools.stdin.flush()
        response = self.tools.stdout.readline()
        if not response:
            raise Failed(f"`{line}` ended the tools:\n{self.last_lines('tools')}")
        status, output = response.split("\t")
        return int(status), base64.b64decode(output).decode()

    def must(self, line, text="", broker=None):
        status, output = self.tool(line, text, broker)
        if status:
            raise Failed(f"`{line}` exited with status {status}: {output}")
        return output


def without_times(text):
    """Output without ids, addresses, times and rates, which differ between runs."""
    text = re.sub(r"127\.0\.0\.1:\d+", "(address)", text)
    text = re.sub(r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b", "(id)", text)
    return re.sub(r"\b1[6-9]\d{11}\b", "(time)", text)
