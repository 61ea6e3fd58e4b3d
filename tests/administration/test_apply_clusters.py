"""`laminarmq apply` with a node that fails, with many resources, and with Apache Kafka."""

import itertools
import json
import os
import re
import subprocess

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from tests.harness.apache_kafka import Kafka
from tests.harness.clusters import cluster, metadata_leader
from tests.harness.declarations import PASSWORD, apply, export, titles, toml, write
from tests.harness.nodes import Node, kafka_settings
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually


@pytest.fixture(autouse=True)
def password(monkeypatch):
    monkeypatch.setenv("SHOP_PASSWORD", PASSWORD)


def many(topics, users):
    rights = {"password-env": "SHOP_PASSWORD", "produce": ["t0"], "consume": ["t1"]}
    return {
        "topics": {f"t{number}": {"partitions": 1, "retention": "30d"} for number in range(topics)},
        "users": {f"u{number}": rights for number in range(users)},
    }


@pytest.mark.slow
def test_a_run_survives_the_leader_of_three_secured_nodes_and_an_interruption(tmp_path):
    with cluster(tmp_path, 3, logins=True) as nodes:
        login = ["--security", "sasl_plaintext", "--user", "admin", "--password-file", tmp_path / "password"]
        brokers = ["-b", ",".join(node.kafka for node in nodes), *login]
        declared = many(40, 10) | {"queues": {"q": {"max-deliveries": 3}}}
        path = write(tmp_path, toml(declared))
        operator = nodes[0].directory / "data/security/operator.properties"
        leader = nodes[metadata_leader(nodes, "--command-config", operator) - 1]
        survivor = next(node for node in nodes if node is not leader)

        def start_until(topic):
            variables = {**os.environ, "XDG_CONFIG_HOME": str(tmp_path)}
            run = subprocess.Popen([BINARY, "apply", path, *brokers], env=variables, stdout=subprocess.DEVNULL)
            eventually(topic, lambda: survivor.send("GET", f"/v1/topics/{topic}").status == 200)
            return run

        with start_until("t0") as interrupted:
            interrupted.kill()
        with start_until("t2") as run:
            leader.kill()
            assert run.wait(300) == 0
        assert apply(survivor, path, "--check", *brokers)["changes"] == []
        assert survivor.send("GET", "/v1/topics/t0", login=("u9", PASSWORD)).status == 200


def requests(node):
    """Kafka's requests, and the connections, since each control request has its own."""
    metrics = node.send("GET", "/metrics").body.decode()
    counts = re.findall(r"^laminarmq_(?:requests|connections_accepted)_total\S* (\d+)", metrics, re.MULTILINE)
    assert counts
    return sum(map(int, counts))


def create_at_once(node, numbers):
    """`apply` sends a request for each new topic, which takes minutes in a development build."""
    admin = AdminClient(kafka_settings(node))
    for some in itertools.batched(numbers, 250, strict=False):
        topics = [NewTopic(f"t{number}", 1, config={"retention.ms": str(30 * 86_400_000)}) for number in some]
        for created in admin.create_topics(topics, operation_timeout=120, request_timeout=120).values():
            created.result()


@pytest.mark.slow
def test_the_requests_of_a_run_without_changes_grow_only_with_the_pages(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        login = ["--security", "sasl_plaintext", "--user", "admin", "--password-file", tmp_path / "password"]
        counts = []
        for topics, users in (2, 1), (2000, 500):
            path = write(tmp_path, toml(many(topics, users)))
            create_at_once(node, range(2, topics))
            subprocess.run([BINARY, "apply", path, "-b", node.kafka, *login], check=True, stdout=subprocess.DEVNULL)
            before = requests(node)
            assert apply(node, path, *login)["changes"] == []
            counts.append(requests(node) - before)
        # The second page needs a connection and a login. So do the two requests that compare the passwords of 16 users.
        assert counts[1] <= counts[0] + 6 * (1 + 2 * (500 // 16)), counts


def check_with_kafka(kafka, tmp_path):
    declared = many(2, 2) | {"quotas": [{"client-id": "report", "consume": "1MiB"}]}
    path = write(tmp_path, toml(declared))
    apply(kafka, path)
    eventually("the changes", lambda: kafka.run("apply", path, "--check", status=None).returncode == 0)
    assert export(kafka)["topics"]["t0"] == {"partitions": 1, "replicas": 1, "retention": "30d"}

    kafka.run("produce", "t0", input="a\nb\n")
    shorter = write(tmp_path, '[topics.t0]\nretention = "1d"', "shorter.toml")
    assert "loses up to 2 records" in kafka.run("apply", path, shorter, status=1).stderr
    assert titles(apply(kafka, path, shorter, "--allow-data-loss")) == ["alter topic t0"]
    assert "only laminarmq has queues" in kafka.run("apply", write(tmp_path, "[queues.q]", "q.toml"), status=1).stderr

    exported = kafka.run("cluster", "export").stdout.replace("U0_", "SHOP_").replace("U1_", "SHOP_")
    with cluster(tmp_path / "ours") as [node]:
        node.run("apply", "-", input=exported)
        assert json.loads(node.run("apply", "-", "--check", "--json", input=exported).stdout)["changes"] == []


@pytest.mark.long
def test_an_export_moves_from_kafka(tmp_path):
    kafka = Kafka(tmp_path / "kafka").start()
    try:
        kafka.ready()
        kafka.run = lambda *words, **options: Node.run(kafka, *words, **options)
        check_with_kafka(kafka, tmp_path)
    finally:
        kafka.kill()
