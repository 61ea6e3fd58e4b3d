"""What cannot work ends with a message, and never looks ready."""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from clients import check_listeners
from containers import READY, until
from test_setups import KRAFT, ZOOKEEPER


def check_rejected(container, message):
    until(lambda: container.process.poll() is not None or READY in container.log(), "the end of the container")
    assert container.process.poll() in (1, 2)
    assert message in container.log()
    assert READY not in container.log()


def snapshot(volume):
    return {path: (path.stat().st_ctime_ns, path.is_file() and path.read_bytes()) for path in [volume, *volume.rglob("*")]}


@pytest.mark.parametrize(
    ("mount_point", "folder", "owner", "environment"),
    [
        ("/var/lib/kafka/data", ".", 1000, ""),
        ("/bitnami", "kafka/data", 1001, ""),
        ("/kafka", "kafka-logs-3f9c", 0, ""),
        ("/kafka/data", "1", 1000, ""),
        ("/srv/logs", "broker 1", 1000, "KAFKA_LOG_DIRS=/srv/logs"),
    ],
)
def test_data_of_kafka_is_left_untouched(engine, mount_point, folder, owner, environment):
    volume = engine.new_directory() / "volume"
    (volume / folder / "orders-0").mkdir(parents=True)
    (volume / folder / "orders-0/00000000000000000000.log").write_bytes(b"records")
    (volume / folder / "meta.properties").write_text("version=1\nnode.id=1\n")
    subprocess.run(["chown", "-R", str(owner), volume], check=True)
    before = snapshot(volume)
    check_rejected(engine.run(KRAFT + environment, mounts={mount_point: volume}), "topic copy")
    assert snapshot(volume) == before


def test_volume_of_another_user(engine):
    volume = engine.new_directory()
    os.chown(volume, 1001, 1001)
    check_rejected(engine.run(mounts={"/bitnami/kafka": volume}), 'user: "1001"')
    engine.run(mounts={"/bitnami/kafka": volume}, user="1001:0").wait_for()


@pytest.mark.parametrize(
    ("environment", "message"),
    [
        (KRAFT + "KAFKA_PROCESS_ROLES=controller", "KAFKA_PROCESS_ROLES"),
        (ZOOKEEPER + "KAFKA_BROKER_ID=2\nKAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3", "ZooKeeper"),
        ("KAFKA_LISTENERS=SSL://:9092\nKAFKA_SSL_KEYSTORE_LOCATION=/etc/kafka/secrets/kafka.jks", "PEM"),
        ("KAFKA_LISTENERS=SASL_PLAINTEXT://:9092\nKAFKA_SASL_ENABLED_MECHANISMS=GSSAPI", "KAFKA_SASL_ENABLED_MECHANISMS"),
        ("KAFKA_LISTENERS=PLAINTEXT://172.18.0.99:9092", "172.18.0.99"),
    ],
    ids=["separate-controller", "cluster-with-zookeeper", "key-store", "kerberos", "address-of-another-host"],
)
def test_settings(engine, environment, message):
    check_rejected(engine.run(environment), message)


@pytest.mark.parametrize("mount_point", ["/mnt/shared/config", "/tmp/kafka-logs"])
def test_closed_directory_does_not_count_as_empty(engine, mount_point):
    mounts = {"/var/lib/kafka": engine.volume("/var/lib/kafka"), mount_point: engine.new_directory()}
    check_rejected(engine.run(mounts=mounts), f"cannot read in {mount_point}")


def test_two_volumes_with_data(engine):
    mounts = {path: engine.volume(path) for path in ["/var/lib/kafka", "/kafka"]}
    for path, volume in mounts.items():
        kafka = engine.run(mounts={path: volume})
        kafka.wait_for()
        kafka.stop()
    check_rejected(engine.run(mounts=mounts), "several volumes have data")


@pytest.mark.parametrize(
    ("environment", "message"),
    [("BROKER_ID=2\nZOOKEEPER_CONNECT=zookeeper:2181", "ZooKeeper"), ("NODE_ROLE=controller", "separate controllers")],
    ids=["second-broker", "controller"],
)
def test_cluster_of_debezium(engine, environment, message):
    check_rejected(engine.run(environment), message)


def test_init_scripts_of_bitnami(engine):
    check_rejected(engine.run(mounts={"/docker-entrypoint-initdb.d/users.sh": engine.file("true")}), "init container")


def test_init_script_of_wurstmeister(engine):
    check_rejected(engine.run("CUSTOM_INIT_SCRIPT=true"), "CUSTOM_INIT_SCRIPT")


@pytest.mark.parametrize("directory", ["/etc/kafka", "/etc/kafka/docker", "/opt/bitnami/kafka/conf"])
def test_two_different_files(engine, directory):
    mounts = {
        f"{directory}/server.properties": engine.file("log.retention.ms=-1"),
        "/mnt/shared/config/server.properties": engine.file("num.partitions=2"),
    }
    check_rejected(engine.run(mounts=mounts), "LAMINARMQ_KAFKA_CONFIG")


@pytest.mark.parametrize(
    ("script", "message"),
    [
        (
            "echo 'kafka-storage format -t id --add-scram SCRAM-SHA-256=[name=shop,password=shop-secret]; true' "
            ">> /etc/confluent/docker/configure; /etc/confluent/docker/run",
            "no user was created",
        ),
        ("kafka-configs --alter --entity-type users --add-config 'SCRAM-SHA-256=[password=shop-secret]'", "laminarmq user"),
        ("kafka-acls --add --deny-principal User:shop --topic orders", "laminarmq acl"),
        ("kafka-server-start /srv/missing.properties", "/srv/missing.properties"),
        ("kafka-server-start config/server.properties --override shop-secret", "NAME=VALUE"),
    ],
    ids=["add-scram", "scram-config", "acls", "missing-file", "override-without-name"],
)
def test_commands(engine, script, message):
    container = engine.run(command=["sh", "-c", script])
    check_rejected(container, message)
    assert "shop-secret" not in container.log()


def test_redpanda_gets_variables_that_work(engine):
    listeners = "--kafka-addr inside://0.0.0.0:9092,outside://0.0.0.0:19092"
    advertised = "--advertise-kafka-addr=inside://kafka:9092,outside://localhost:19092"
    redpanda = engine.run(command=["redpanda", "start", "--smp", "1", listeners, advertised])
    check_rejected(redpanda, "remove the command")
    advice = [line.replace(": ", "=") for line in redpanda.log().splitlines() if "KAFKA_" in line]
    engine.run("\n".join(advice), ports={19092: 19092}).wait_for()
    check_listeners("kafka:9092", "localhost:19092")


def test_health_checks_fail_without_a_broker(engine):
    server = "--bootstrap-server localhost:9092"
    checks = [
        f"kafka-topics {server} --list",
        f"kafka-topics {server} --create --if-not-exists --topic probe",
        f"kafka-broker-api-versions {server}",
        f"kafka-cluster cluster-id {server}",
        f"kafka-metadata-quorum {server} describe --status",
        f"kafka-configs {server} --describe --entity-type brokers",
        f"echo probe | kafka-console-producer {server} --topic probe",
        f"kafka-console-consumer {server} --topic probe --max-messages 1",
        "cub kafka-ready -b localhost:9092 1 1",
    ]
    container = engine.run(command=["sleep", "infinity"])
    # At the same time, because most of them wait for a minute.
    with ThreadPoolExecutor(len(checks)) as pool:
        for result in pool.map(container.exec, checks):
            assert (result.returncode, result.stdout) == (1, ""), result
            assert "cannot reach localhost:9092" in result.stderr
