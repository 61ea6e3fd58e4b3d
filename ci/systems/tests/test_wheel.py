"""The wheel in a new virtual environment, used by test files and scripts as a user writes them."""

import contextlib
import os
import platform
import re
import signal
import subprocess
import sys
import sysconfig
import textwrap
from pathlib import Path

import pytest
from lib.platform_tags import platform_tags
from support import BINARY, CLEAN, ROOT, assert_first_record, build_packages, read_line, run, serving, wait_until

PIP = [sys.executable, "-m", "pip", "--disable-pip-version-check"]


class Project:
    """A directory with one test file and its own TMPDIR. Its processes are recognized by their working directory."""

    def __init__(self, venv, directory):
        self.file = directory / "test_user.py"
        self.temporary = directory / "temporary files ü"
        self.temporary.mkdir()
        self.command = [venv / "bin/python", "-m", "pytest", "-q", "-Werror", "--basetemp", directory / "pytest"]
        self.options = {"cwd": directory, "env": {**CLEAN, "TMPDIR": str(self.temporary)}}

    def write(self, source):
        self.file.write_text("import os, time, laminarmq, pytest\n" + textwrap.dedent(source))

    def test(self, source, *arguments, status=0):
        self.write(source)
        output = run(*self.command, *arguments, status=status, **self.options)
        assert not self.leftovers()
        return output

    def processes(self, word=b""):
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "cwd").readlink() == self.file.parent and word in (process / "comm").read_bytes():
                    found.append(int(process.name))
        return found

    def leftovers(self):
        return [*self.temporary.iterdir(), *self.processes(b"laminarmq")]

    def start_waiting_test(self):
        """The test passes when its input is closed. Its fork has copies of all descriptors, and lives as long."""
        self.write("""
            def test(laminarmq_broker):
                if os.fork() == 0:
                    os.read(0, 1)
                    os._exit(0)
                print("started", flush=True)
                os.read(0, 1)
        """)
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        process = subprocess.Popen([*self.command, "-s"], start_new_session=True, **pipes, **self.options)
        assert read_line(process) == "started\n"
        assert len(self.leftovers()) == 2, "a directory and a broker"
        return process


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    [wheel] = build_packages(tmp_path_factory.mktemp("packages")).glob("*.whl")
    return wheel


@pytest.fixture(scope="module")
def venv(wheel, tmp_path_factory):
    venv = tmp_path_factory.mktemp("venv") / "with space"
    run(sys.executable, "-m", "venv", "--without-pip", venv)
    run(*PIP, "--python", venv / "bin/python", "install", "--no-index", wheel)
    # For pytest and the Kafka client.
    [packages] = venv.glob("lib/*/site-packages")
    (packages / "tools.pth").write_text(sysconfig.get_path("purelib"))
    return venv


@pytest.fixture
def project(venv, tmp_path):
    project = Project(venv, tmp_path)
    yield project
    for process in project.processes():
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, signal.SIGKILL)


def test_the_command_serves_a_record(venv):
    with serving(venv / "bin/laminarmq", "serve", "--temp") as address:
        assert_first_record(address, venv / "bin/laminarmq")


def test_the_recorded_hashes_are_right(wheel, tmp_path):
    run(sys.executable, "-m", "wheel", "unpack", "--dest", tmp_path, wheel)
    assert list(tmp_path.glob("*/laminarmq/py.typed"))


def test_the_examples_of_the_manual_pass_whatever_the_shell_has_set(project):
    project.options["env"].update(LAMINARMQ_MEMORY="no size", LAMINARMQ_CONFIG="missing.toml")
    (project.file.parent / "laminarmq.toml").write_text("no TOML")
    section = (ROOT / "docs/guides/testing.md").read_text().split("\n## Python\n")[1].split("\n## ")[0]
    assert "1 passed" in project.test("\n".join(re.findall(r"```python\n(.*?)```", section, re.DOTALL)))


def test_each_test_has_its_own_broker_under_xdist(project):
    source = """
        from confluent_kafka import Producer

        @pytest.mark.parametrize("name", [pytest.param(n, marks=pytest.mark.laminarmq("--topic", n)) for n in "abcd"])
        def test(laminarmq_broker, name):
            topics = Producer({"bootstrap.servers": laminarmq_broker.bootstrap_servers}).list_topics(timeout=60).topics
            assert set(topics) & set("abcd") == {name}
    """
    assert "4 passed" in project.test(source, "-n", "2")


def test_the_registry_responds_and_much_output_does_not_block(project):
    project.test("""
        import contextlib, http.client, socket

        def test():
            with laminarmq.TempBroker("--log-level", "trace") as broker:
                deadline = time.monotonic() + 120
                # Several times the capacity of a pipe.
                while len(broker.log()) < 300_000:
                    assert time.monotonic() < deadline
                    with socket.create_connection(broker.bootstrap_servers.split(":"), 60) as connection:
                        connection.shutdown(socket.SHUT_WR)
                        connection.recv(1)
                with contextlib.closing(http.client.HTTPConnection(broker.http_url.removeprefix("http://"))) as registry:
                    registry.request("GET", "/subjects")
                    assert registry.getresponse().read().strip() == b"[]"
            broker.stop()
            assert len(broker.log()) >= 300_000
    """)


def test_a_flag_may_be_a_number_and_a_secured_broker_has_https(project):
    project.options["env"]["XDG_STATE_HOME"] = os.devnull
    project.test("""
        @pytest.mark.laminarmq("--secure", "--shards", 2)
        def test(laminarmq_broker):
            assert laminarmq_broker.http_url.startswith("https://127.0.0.1:")
    """)


def test_the_marker_takes_a_file_to_apply(project, tmp_path):
    (tmp_path / "good.toml").write_text("[topics.orders]")
    (tmp_path / "bad.toml").write_text('[topics.orders]\nflush = "never"')
    project.test(f"""
        from confluent_kafka import Producer

        @pytest.mark.laminarmq(apply="{tmp_path}/good.toml")
        def test_applied(laminarmq_broker):
            producer = Producer({{"bootstrap.servers": laminarmq_broker.bootstrap_servers}})
            assert "orders" in producer.list_topics(timeout=60).topics

        def test_skipped():
            with pytest.raises(laminarmq.BrokerError, match="flush"):
                laminarmq.TempBroker(apply="{tmp_path}/bad.toml")
    """)


def test_a_failed_start_shows_the_cause(project):
    project.test("""
        def test_wrong_flag():
            with pytest.raises(laminarmq.BrokerError, match="(?s)exit status 2.*plenty"):
                laminarmq.TempBroker("--memory", "plenty")

        def test_timeout():
            os.mkfifo("never-written.toml")
            with pytest.raises(laminarmq.BrokerError, match="timeout of 0.5 s"):
                laminarmq.TempBroker("--config", "never-written.toml", timeout=0.5)
    """)


def test_a_failed_test_shows_the_log_of_its_broker(project):
    assert "ready kafka=" in project.test("def test(laminarmq_broker): assert False", status=1)


@pytest.mark.parametrize("kill", [os.kill, os.killpg])
def test_a_killed_pytest_leaves_nothing(project, kill):
    with project.start_waiting_test() as process:
        kill(process.pid, signal.SIGKILL)
        wait_until(lambda: not project.leftovers())
    wait_until(lambda: not project.processes())


def test_a_killed_broker_is_an_error_and_leaves_nothing(project):
    with project.start_waiting_test() as process:
        os.kill(*project.processes(b"laminarmq"), signal.SIGKILL)
        assert "failed with exit status 137" in process.communicate(timeout=60)[0]
    assert not project.leftovers()


def test_pip_installs_from_a_clone(tmp_path):
    install = [*PIP, "install", "--no-index", "--target", tmp_path, ROOT / "packaging/python"]
    error = run(*install, env={**CLEAN, "LAMINARMQ_BIN": "missing"}, status=1, stderr=subprocess.STDOUT)
    assert f"cannot package {ROOT}/missing" in error
    run(*install, env={**CLEAN, "LAMINARMQ_BIN": BINARY})
    run(sys.executable, "-c", "import laminarmq; laminarmq.TempBroker().stop()", cwd=tmp_path)


@pytest.mark.parametrize("linking, systems", [("-pie", ["linux"]), ("-static-pie", ["manylinux_2_17", "musllinux_1_1"])])
def test_only_a_static_binary_is_tagged_for_other_distributions(linking, systems, tmp_path):
    run("cc", linking, "-xc", "-", input="int main(void) { return 0; }", cwd=tmp_path)
    assert platform_tags((tmp_path / "a.out").read_bytes()) == [f"{system}_{platform.machine()}" for system in systems]


@pytest.mark.parametrize("content", [b"", b"#!/bin/sh\n", b"\x7fELF\x02\x01", b"\x7fELF\x02\x01" + bytes(100)])
def test_other_files_get_no_tag(content):
    with pytest.raises(ValueError, match="not a program"):
        platform_tags(content)


def test_the_package_for_workers_works_beside_it(venv, project):
    run(*PIP, "--python", venv / "bin/python", "install", ROOT / "workers/python")
    project.test("""
        import subprocess
        from laminarmq_worker import Client, Worker

        def test(laminarmq_broker):
            create = [laminarmq.binary_path(), "queue", "create", "mails", "-b", laminarmq_broker.bootstrap_servers]
            subprocess.run(create, check=True)
            client, values = Client(laminarmq_broker.http_url), []
            client.send("mails", "ada")
            worker = Worker("mails", lambda job: (values.append(job.text()), worker.stop()), client=client)
            worker.run()
            assert values == ["ada"]
    """)
