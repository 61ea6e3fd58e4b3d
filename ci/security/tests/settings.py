"""Each `user create --for` connects with its client, before and after a renewal, and names no private key."""

import functools
import json
import os
import shutil
import ssl
import subprocess
import sys
from pathlib import Path

import common
import secured
from secured import Authority, want, write

CLIENTS = Path(os.environ["CLIENTS_DIR"])
LIBRARIES = ["java", "librdkafka", "kcat", "python", "go", "node"]

JAVA = """
class Main {
    public static void main(String[] arguments) throws Exception {
        var settings = new java.util.Properties();
        settings.load(new java.io.FileInputStream(arguments[0]));
        try (var admin = org.apache.kafka.clients.admin.Admin.create(settings)) {
            System.out.println(admin.listTopics().names().get());
        }
    }
}
"""
PYTHON = "\nimport confluent_kafka\nprint(list(confluent_kafka.Producer(config).list_topics(timeout=60).topics))"
NODE = """
const admin = new (require("kafkajs").Kafka)(config).admin();
admin.connect().then(() => admin.listTopics()).then(console.log).then(() => admin.disconnect());
"""
GO = """package main
import ("context"; "fmt"; "github.com/twmb/franz-go/pkg/kadm"; %s)
func main() {
%s
client, _ := kgo.NewClient(options...)
fmt.Println(kadm.NewClient(client).ListTopics(context.Background()))
}
"""


@functools.cache
def classpath():
    return subprocess.check_output([f"{common.ROOT}/ci/ecosystem/run", "--classpath"], text=True).strip()


def command_of(library, settings, directory):
    """It prints the names of the topics."""
    file = write(directory / library, settings)
    match library:
        case "java":
            return ["java", "-cp", classpath(), write(directory / "Main.java", JAVA), file]
        case "kcat":
            return ["kcat", "-F", file, "-L", "-m", "60"]
        case "librdkafka":
            return [sys.executable, "-c", f"config = {dict(line.split('=', 1) for line in settings.splitlines())}{PYTHON}"]
        case "python":
            return [sys.executable, "-c", settings + PYTHON]
        case "node":
            return ["env", f"NODE_PATH={CLIENTS}/npm/node_modules", "node", "-e", settings + NODE]
        case "go":
            imports = settings.split("// Imports: ")[1].splitlines()[0].split(", ")
            source = write(directory / "main.go", GO % ("; ".join(map(json.dumps, imports)), settings))
            return [next(CLIENTS.glob("go1*/bin/go"), "go"), "-C", f"{common.ROOT}/ci/clients/adapters/go", "run", source]


def application(node, library, directory, flags):
    """It has a copy of the file that its settings name, as on another machine."""
    printed = json.loads(secured.output_of(node.address, "user", "create", library, "--for", library, "--json", *flags))
    want("PRIVATE KEY" not in Path(printed["ca_file"]).read_text(), f"{printed['ca_file']} has a key")
    copy = shutil.copy(printed["ca_file"], directory / f"{library}-ca.pem")
    return command_of(library, printed["settings"].replace(printed["ca_file"], str(copy)), directory)


def check(directory, server_flags, renew, flags=()):
    node = common.Node(directory / "data", arguments=["--secure", *server_flags])
    node.start()
    common.run(node.address, "topic", "create", "orders")
    secured.allow(node.address, "*", "--operation", "describe", "--topic", "orders")
    commands = {library: application(node, library, directory, flags) for library in LIBRARIES}

    def connect_all(when):
        for library, command in commands.items():
            done = subprocess.run(command, capture_output=True, text=True, timeout=5 * common.WAIT)
            want("orders" in done.stdout, f"{directory.name}, {library}, {when} the renewal: {done.stdout}{done.stderr[-800:]}")

    connect_all("before")
    address = tuple(node.address.split(":"))
    first = ssl.get_server_certificate(address)
    renew()
    common.eventually("the renewal", lambda: ssl.get_server_certificate(address) != first)
    connect_all("after")
    common.run(node.address, "topic", "list")
    node.stop()


def own_authority(directory):
    check(directory, ["--certificate-lifetime", "45s"], renew=lambda: None)


def private_authority(directory):
    """One file has the key, the certificate and the root, as after the conversion of a keystore."""
    root, store = Authority(directory, "root"), directory / "store.pem"

    def issue():
        write(store, root.issue("broker", "/CN=broker").read_text() + root.cert.read_text())

    issue()
    check(directory, ["--tls-cert", store, "--tls-key", store], issue)


def intermediate(directory):
    """The broker does not have the root, and the renewal replaces the intermediate too."""
    root, store = Authority(directory, "root"), directory / "store.pem"

    def issue(name="second"):
        middle = Authority(directory, name, root)
        write(store, middle.issue("broker", "/CN=broker").read_text() + middle.cert.read_text())

    issue("first")
    check(directory, ["--tls-cert", store, "--tls-key", store], issue, ["--ca-file", str(root.cert)])


def main(directory):
    for case in (own_authority, private_authority, intermediate):
        (directory / case.__name__).mkdir()
        case(directory / case.__name__)
    return f"{len(LIBRARIES)} libraries with 3 kinds of certificates"
