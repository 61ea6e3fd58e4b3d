"""Temporary brokers, and the topics and defaults of a start."""

import signal
import subprocess
from urllib.request import ProxyHandler, build_opener

import pytest

from tests.harness.clusters import cluster, healthy
from tests.harness.disks import fill, small_disk
from tests.harness.nodes import serve
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually


@pytest.fixture
def start(tmp_path, tmp_path_factory):
    started, log_file = [], tmp_path_factory.mktemp("logs") / "log"

    def start_one(*flags, **variables):
        variables["TMPDIR"] = tmp_path
        started.append(serve(["--temp", *flags], variables, log_file, cwd=tmp_path, stdout=subprocess.PIPE, text=True))
        return started[-1]

    yield start_one
    for process in started:
        process.kill()
        process.communicate()


def addresses(process):
    line = next(it for it in process.stdout if it.startswith("ready "))
    return dict(it.split("=") for it in line.split()[1:])


def test_temporary_brokers_run_side_by_side_and_delete_only_their_own(tmp_path, start):
    (tmp_path / "laminarmq.toml").write_text('data-dir = "real"')
    (tmp_path / "real").mkdir()
    before = sorted(tmp_path.rglob("*"))
    signals = [signal.SIGTERM, signal.SIGINT, signal.SIGHUP]
    brokers = {it: start("--topic", it.name, LAMINARMQ_DATA_DIR="real") for it in signals}
    for number, process in brokers.items():
        ready = addresses(process)
        listed = subprocess.check_output([BINARY, "kafka-topics", "--list", "--bootstrap-server", ready["kafka"]], text=True)
        assert listed.split() == [number.name]
        assert build_opener(ProxyHandler({})).open(f"http://{ready['http']}/subjects").read() == b"[]"
        process.send_signal(number)
        assert process.wait(60) == 0
    assert start("--data-dir", "real").wait(60) == 2
    assert sorted(tmp_path.rglob("*")) == before


def test_a_failed_or_interrupted_start_leaves_nothing(tmp_path, start):
    assert start("--topic", "orders:1:3").wait(60) == 1
    process = start()
    eventually("the directory", lambda: any(tmp_path.iterdir()))
    process.terminate()
    assert process.wait(60) == 0 and not any(tmp_path.iterdir())


def test_defaults_apply_to_existing_topics_and_clients_override_them(tmp_path):
    large = {"input": "v" * 2_000_000}
    with cluster(tmp_path, flags=["--topic", "orders:3"]) as [node]:
        node.run("produce", "orders", status=1, **large)
        node.stop()
        node.flags = ["--topic", "orders:5", "--topic", "new", "--topic-defaults", "max.message.bytes=3MiB,retention.ms=-1"]
        node.start().ready().run("produce", "orders", **large)
        assert node.get("topics/orders")["partitions"] == 3
        described = node.run("kafka-configs", "--describe", "--all", "--topic", "new").stdout
        assert "STATIC_BROKER_CONFIG:message.max.bytes=3145728" in described and " retention.ms=-1" in described
        lower = ["--entity-type", "brokers", "--entity-default", "--add-config", "message.max.bytes=9000"]
        node.run("kafka-configs", "--alter", *lower)
        node.run("produce", "orders", status=1, **large)


def test_a_full_disk_postpones_a_topic_but_not_the_start(tmp_path):
    with small_disk(tmp_path) as disk, cluster(disk, flags=["--topic", "old"]) as [node]:
        node.append("topics/old/records", [{"value": "kept"}])
        filler = fill(disk)
        node.stop()
        node.flags = ["--topic", "old,new:3"]
        assert node.start().ready().read("topics/old/records", offset="start")[0]["value"] == "kept"
        assert node.send("GET", "/v1/topics/new").status == 404
        filler.unlink()
        eventually("the topic", lambda: node.send("GET", "/v1/topics/new").data.get("partitions") == 3)


def test_the_first_use_creates_a_topic_as_the_settings_describe_it(tmp_path):
    with cluster(tmp_path, flags=["--topic", "orders:3"]) as [node]:
        node.call("DELETE", "topics/orders")
        node.run("produce", "orders", input="v")
        assert node.get("topics/orders")["partitions"] == 3


@pytest.mark.slow
def test_health_names_nodes_that_delete_by_other_rules(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        assert nodes[0].get("cluster")["reminders"] == []
        nodes[2].stop()
        nodes[2].start("--topic-defaults", "cleanup.policy=compact").ready()
        healthy(nodes)
        said = nodes[0].run("cluster", "health", "--wait", "60s").stdout
        assert said.count("differ") == 1 and 'log.cleanup.policy: "compact" on 3; "delete" on 1, 2' in said


def test_a_registry_that_is_off_names_its_setting(tmp_path):
    with cluster(tmp_path) as [node]:
        node.stop()
        node.start("--http-api", "false").ready()
        assert "--http-api" in node.send("POST", "/subjects/a/versions", {"schema": '"int"'}).data["message"]
        assert node.send("GET", "/subjects/a/versions").data["error_code"] == 404
        assert "--http-api" in node.send("GET", "/v1/topics").data["detail"]
