"""Kafka Connect and Streams run as users with only the ACLs that Kafka's documentation lists."""

import subprocess
from pathlib import Path

import common
import secured
from scenarios import connect
from secured import want, write
from testbed import Testbed, java

STORAGE = [flag for topic in ("configs", "offsets", "status") for flag in ("--topic", f"connect-{topic}")]
ACLS = {
    "worker": [
        ["--operation", "read", "--group", "connect"],
        ["--operation", "read", "--operation", "write", "--operation", "create", *STORAGE],
    ],
    "source": [["--operation", "write", "--topic", "connect-lines"]],
    "sink": [["--operation", "read", "--topic", "connect-lines", "--group", "connect-sink"]],
    "words": [
        ["--operation", "all", "--topic-prefix", "words", "--group-prefix", "words"],
        *(["--operation", "read", "--topic", f"streams-{topic}"] for topic in ("lines", "orders", "customers")),
        *(["--operation", "write", "--topic", f"streams-{topic}"] for topic in ("counts", "windows", "joined")),
    ],
}


def compile_programs():
    subprocess.run([f"{common.ROOT}/ci/ecosystem/run", "--help"], check=True, stdout=subprocess.DEVNULL)


def with_prefix(prefix, settings):
    return "".join(f"{prefix}{line}\n" for line in settings.splitlines() if line.startswith(("s", "bootstrap")))


def main(directory):
    compile_programs()
    node = common.Node(directory / "data", arguments=["--secure", "--group-initial-rebalance-delay", "0"])
    node.start()
    address, settings = node.address, {}
    for user, rules in ACLS.items():
        settings[user] = secured.output_of(address, "user", "create", user, "--for", "java")
        for rule in rules:
            secured.allow(address, user, *rule)
    common.run(address, "topic", "create", "connect-lines")
    bed = Testbed(str(directory), address, 1)
    bed.connect_login = settings["worker"] + with_prefix("producer.", settings["source"])
    # The admin client of a sink reads its offsets.
    bed.connect_login += with_prefix("consumer.", settings["sink"]) + with_prefix("admin.", settings["sink"])
    try:
        outcomes = dict(connect.observe(bed))
        want(all(it.startswith("0 lines lost") for it in outcomes.values() if isinstance(it, str)), f"Connect: {outcomes}")
        bed.stop_all()
        application = write(directory / "words.properties", settings["words"] + "application.id=words\n")
        operator = Path(node.data) / "security/operator.properties"
        options = [f"-Dapplication.config={application}", f"-Dtest.config={operator}"]
        results = bed.run("streams", java("Streams", address, 1, directory / "state", options=options))
        want("{sea=5, sky=4}" in results and "o3=Ada Lovelace" in results, f"Streams: {results}")
    finally:
        bed.stop_all()
    node.stop()
    return f"Connect with {len(outcomes)} steps, Streams with {len(results.splitlines())} results"
