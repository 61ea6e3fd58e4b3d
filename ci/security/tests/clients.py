"""Each tested client works with SASL_SSL and SCRAM at `serve --secure`, and fails without the password or the ACL."""

import importlib.util
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import common
import secured
from secured import Login, want, write

SPECIFICATION = importlib.util.spec_from_file_location("client_checks", f"{common.ROOT}/ci/clients/check.py")
checks = importlib.util.module_from_spec(SPECIFICATION)
SPECIFICATION.loader.exec_module(checks)

CLIENTS = list(checks.ADAPTERS)
# Writing and reading, with an idempotent producer, and as a member of a group.
CHECKS = ["none", "idempotent", "admin_of_groups"]
# Seconds after which a client that keeps retrying counts as failed.
PATIENCE = 8


def attempt(client, address, login, topic):
    """Writes a record. Returns "ok", or what the client reports."""
    command = checks.ADAPTERS[client]
    checks.ADAPTERS[key := f"{client} {id(login)}"] = ["env", f"CLIENT_LOGIN={login.for_adapter()}", *command]
    adapter = checks.Adapter(key, address)
    try:
        adapter.start("produce", topic=topic, records=checks.records(1, partitions=1))
        if checks.select.select([adapter.process.stdout], [], [], common.WAIT if topic == "allowed" else PATIENCE)[0]:
            adapter.finish()
            return "ok"
        return f"keeps trying: {adapter.last_output()}"
    except (checks.Failed, BrokenPipeError) as error:
        return str(error)
    finally:
        adapter.kill()


def check(client, address):
    for name in CHECKS:
        verdict, _, detail = checks.run_check(name, client, address)
        want(verdict != "FAIL", f"{client}, {name}: {detail}")


def with_printed_settings(address, directory):
    """The file that `user create --for kcat` prints works as it is."""
    config = write(directory / "kcat.conf", secured.output_of(address, "user", "create", "cat", "--for", "kcat"))
    secured.allow(address, "cat", "--produce", "--consume", "--topic", "cats", "--group", "cats")

    def kcat(*arguments, text=""):
        command = ["kcat", "-F", config, "-t", "cats", *arguments]
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=common.WAIT)
        want(done.returncode == 0, f"kcat failed: {done.stderr}")
        return done.stdout

    kcat("-P", text="meow\n")
    want(kcat("-C", "-c", "1") == "meow\n", "kcat has read another record")


def main(directory):
    node = common.Node(directory / "data", arguments=["--secure", "--group-initial-rebalance-delay", "0"])
    node.start()
    address = node.address
    login = Login("shop", secured.set_password(address, "shop", directory), secured.ca_of(node))
    secured.allow(address, "shop", "--operation", "all", "--topic-prefix", "check-", "--group-prefix", "group-")
    secured.allow(address, "shop", "--operation", "read", "--group", "unused", "--group-prefix", "read-")
    for topic in ("check-empty", "secret"):
        common.run(address, "topic", "create", topic)
    os.environ["CLIENT_LOGIN"] = login.for_adapter()
    clients = CLIENTS
    wrong = [(replace(login, password="wrong"), "check-empty"), (login, "secret")]
    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(lambda client: check(client, address), clients))
        for case, topic in wrong:
            outcomes = pool.map(lambda client, case=case, topic=topic: attempt(client, address, case, topic), clients)
            want("ok" not in list(outcomes), f"a client has written to {topic}")
            want(not secured.output_of(address, "consume", topic, "-o", ":end").strip(), f"{topic} has a record")
    with_printed_settings(address, directory)
    node.stop()
    return f"{len(clients)} clients and kcat"
