"""Ports without logins serve no public address. Two network namespaces stand for the broker's machine and for all others."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.harness import panics
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

BROKER, NODE, STRANGER, PRIVATE = "203.0.113.1", "203.0.113.2", "203.0.113.9", "10.77.0.2"
# Each port responds to its request. The port for nodes does so with a rejection of the invalid hello.
PROBE = r"""
import socket, sys
source, target, *ports = sys.argv[1:]
for port in ports:
    try:
        with socket.create_connection((target, int(port)), 60, (source, 0)) as connection:
            connection.sendall(b"GET /livez HTTP/1.0\r\n\r\n" if port == "8080" else b"\0\0\0\x0a\0\x12\0\0\0\0\0\1\xff\xff")
            if connection.recv(1):
                print(port)
    except ConnectionError:
        pass
"""
PORTS = (8080, 9092, 9094)
ALL_PORTS = ["--listen", "0.0.0.0:9092", "--http", "0.0.0.0:8080", "--cluster-listen", "0.0.0.0:9094"]


@dataclass
class Machine:
    holder: int
    directory: Path
    cleanup: contextlib.ExitStack

    def inside(self, *command: str) -> list[str]:
        return ["nsenter", f"--target={self.holder}", "--user", "--net", "--mount", "--preserve-credentials", *command]

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        variables = {"PATH": os.environ["PATH"] + ":/usr/sbin:/sbin", "HOME": str(self.directory)}
        return subprocess.run(self.inside(*command), env=variables, capture_output=True, text=True, timeout=120)

    def configure(self, *commands: str) -> None:
        result = self.run("sh", "-ec", "\n".join(commands))
        assert result.returncode == 0, result

    def serve(self, *flags: str, **variables: str) -> None:
        command = self.inside(BINARY, "serve", "--data-dir", str(self.directory / "data"), *flags)
        variables |= {"PATH": os.environ["PATH"], "HOME": str(self.directory)}
        process = panics.start(command, self.directory / "log", env=variables)
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)

    def log(self) -> str:
        return (self.directory / "log").read_text()

    def served(self, source: str, ports: tuple[int, ...] = PORTS) -> tuple[int, ...]:
        """The ports that respond to a connection from this address."""
        result = self.run(sys.executable, "-ISc", PROBE, source, BROKER, *map(str, ports))
        assert result.returncode == 0, result
        return tuple(map(int, result.stdout.split()))

    def await_service(self, source: str, ports: tuple[int, ...] = PORTS) -> None:
        eventually(f"responses to {source}", lambda: self.served(source, ports) == ports)


def machine(unshare: list[str], directory: Path, cleanup: contextlib.ExitStack) -> Machine:
    command = [*unshare, "--net", "--mount", "sh", "-c", "echo && exec cat"]
    holder = cleanup.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    assert holder.stdout and holder.stdout.readline()
    directory.mkdir()
    return Machine(holder.pid, directory, cleanup)


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[tuple[Machine, Machine]]:
    (tmp_path / "hosts").write_text(f"127.0.0.1 localhost\n{BROKER} one.test\n{NODE} two.test\n")
    with contextlib.ExitStack() as cleanup:
        broker = machine(["unshare", "--map-root-user"], tmp_path / "broker", cleanup)
        others = machine(broker.inside("unshare"), tmp_path / "others", cleanup)
        broker.configure(f"ip link add eth0 type veth peer name eth0 netns {others.holder}")
        for each, addresses in [(broker, [BROKER, "10.77.0.1"]), (others, [NODE, STRANGER, PRIVATE])]:
            each.configure(
                f"mount --bind '{tmp_path}/hosts' /etc/hosts",
                *(f"ip address add {address}/24 dev eth0" for address in addresses),
                "ip link set lo up && ip link set eth0 up",
            )
        yield broker, others


def test_only_private_and_own_addresses_are_served(machines: tuple[Machine, Machine]) -> None:
    broker, others = machines
    broker.serve(*ALL_PORTS, "--cluster-advertise", "10.77.0.1:9094")
    others.await_service(PRIVATE)
    assert others.served(STRANGER) == ()
    eventually("the line about the rejection", lambda: "closed a connection from a public" in broker.log())
    assert broker.served(BROKER) == PORTS
    assert others.served(NODE) == ()
    [line] = [line for line in broker.log().splitlines() if "closed a connection from a public" in line]
    assert "--secure" in line and "--security plaintext" in line


@pytest.mark.slow
@pytest.mark.parametrize("flags", ["--security plaintext", "--open-network", "--security sasl_plaintext"])
def test_logins_or_an_explicit_setting_open_all_ports(machines: tuple[Machine, Machine], flags: str) -> None:
    broker, others = machines
    broker.serve(*ALL_PORTS, "--cluster-advertise", f"{BROKER}:9094", *flags.split())
    others.await_service(STRANGER)


@pytest.mark.slow
def test_listener_of_kafka_is_explicit(machines: tuple[Machine, Machine]) -> None:
    broker, others = machines
    broker.serve("--kafka-env", "--http", "0.0.0.0:8080", KAFKA_LISTENERS="PLAINTEXT://:9092")
    others.await_service(PRIVATE, (8080, 9092))
    assert others.served(STRANGER, (8080, 9092)) == (9092,)


@pytest.mark.slow
def test_securing_a_broker_does_not_open_its_old_listener(machines: tuple[Machine, Machine]) -> None:
    broker, others = machines
    broker.serve("--listen", "old://0.0.0.0:9092,new://0.0.0.0:9093", "--security", "old=plaintext,new=sasl_plaintext")
    others.await_service(PRIVATE, (9092, 9093))
    assert others.served(STRANGER, (9092, 9093)) == (9093,)


@pytest.mark.slow
def test_configured_nodes_are_served_and_followed_to_a_new_address(machines: tuple[Machine, Machine], tmp_path: Path) -> None:
    broker, others = machines
    members = "1@one.test:9094,2@two.test:9094"
    for each, number, address in [(broker, "1", BROKER), (others, "2", NODE)]:
        each.serve(*ALL_PORTS, "--advertise", f"{address}:9092", "--node-id", number, "--cluster", members)
    others.await_service(NODE)
    assert others.served(STRANGER) == ()
    (tmp_path / "hosts").write_text(f"127.0.0.1 localhost\n{BROKER} one.test\n{STRANGER} two.test\n")
    others.await_service(STRANGER)
    assert others.served(NODE) == ()


@pytest.mark.slow
def test_rejected_commands_and_joins_name_the_step(machines: tuple[Machine, Machine]) -> None:
    broker, others = machines
    broker.serve(*ALL_PORTS, "--cluster-advertise", f"{BROKER}:9094")
    others.await_service(PRIVATE)
    assert "--secure or --security plaintext" in others.run(BINARY, "topic", "list", "-b", f"{BROKER}:9092").stderr
    others.serve(*ALL_PORTS, "--join", f"{BROKER}:9094")
    eventually("the step in the log of the new node", lambda: "--security plaintext to serve everyone (" in others.log())


@pytest.mark.slow
def test_registered_nodes_are_served(machines: tuple[Machine, Machine]) -> None:
    broker, others = machines
    broker.serve(*ALL_PORTS, "--cluster-advertise", f"{BROKER}:9094")
    others.serve(*ALL_PORTS, "--join", "10.77.0.1:9094", "--cluster-advertise", f"{NODE}:9094")
    others.await_service(NODE)
    assert others.served(STRANGER) == ()
