"""Set-ups for the images of Kafka, in which only the name of the image has changed."""

import os
import socket

import pytest
from clients import advertised, check_listeners, metadata, read, write
from containers import ADDRESSES, READY, until

CLUSTER_ID = "cGFyY2VsLXNlcnZpY2UtMQ"
KRAFT = f"""
    CLUSTER_ID={CLUSTER_ID}
    KAFKA_NODE_ID=1
    KAFKA_PROCESS_ROLES=broker,controller
    KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9093
    KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
    KAFKA_LISTENERS=INSIDE://:29092,OUTSIDE://:9092,CONTROLLER://:9093
    KAFKA_ADVERTISED_LISTENERS=INSIDE://kafka:29092,OUTSIDE://localhost:9092
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
    KAFKA_INTER_BROKER_LISTENER_NAME=INSIDE
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
    KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
"""
ZOOKEEPER = """
    KAFKA_BROKER_ID=1
    KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
"""
LISTENERS = ["kafka:29092", "localhost:9092"]
LOGIN = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "shop"}
PORTS = {9092: 9092}


def test_apache_with_two_listeners_keeps_records_on_its_volume(engine):
    mounts = {"/var/lib/kafka/data": engine.volume("/var/lib/kafka/data")}
    kafka = engine.run(KRAFT, ports=PORTS, mounts=mounts)
    kafka.wait_until_healthy("/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 | grep 'id: 1'")
    check_listeners(*LISTENERS)
    write("localhost:9092", "kept", b"before")
    assert kafka.stop() == 0
    assert "shutdown complete" in kafka.log()
    engine.run(KRAFT, mounts=mounts).wait_for()
    assert read("localhost:9092", "kept") == b"before"


def test_confluent_bound_to_its_host_name_with_log_dirs(engine):
    volume = engine.volume("/tmp/kraft-combined-logs")
    environment = f"""{KRAFT}
        KAFKA_LISTENERS=INSIDE://kafka:29092,CONTROLLER://kafka:9093,OUTSIDE://0.0.0.0:9092
        KAFKA_LOG_DIRS=/tmp/kraft-combined-logs
        KAFKA_JMX_PORT=9101
        KAFKA_HEAP_OPTS=-Xmx512m -Xms512m
        KAFKA_NUM_PARTITIONS=100
    """
    kafka = engine.run(environment, ports=PORTS, mounts={"/tmp/kraft-combined-logs": volume})
    kafka.wait_until_healthy("nc -z kafka 29092 || exit 1")
    check_listeners(*LISTENERS)
    write("kafka:29092", "traces", b"span")
    assert len(metadata("kafka:29092").topics["traces"].partitions) == 100
    assert any(volume.iterdir())


def test_bitnami_with_node_id_0(engine):
    volume = engine.volume("/bitnami")
    environment = f"""
        {KRAFT.replace("KAFKA_", "KAFKA_CFG_").replace("CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID")}
        KAFKA_CFG_NODE_ID=0
        KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093
        KAFKA_ENABLE_KRAFT=yes
        ALLOW_PLAINTEXT_LISTENER=yes
    """
    command = ["/opt/bitnami/scripts/kafka/entrypoint.sh", "/opt/bitnami/scripts/kafka/run.sh"]
    kafka = engine.run(environment, command=command, ports=PORTS, mounts={"/bitnami": volume}, user="1001:0")
    kafka.wait_until_healthy("/opt/bitnami/kafka/bin/kafka-topics.sh --list --bootstrap-server=127.0.0.1:9092")
    check_listeners(*LISTENERS)
    assert {path.stat().st_uid for path in (volume / "kafka/data").iterdir()} == {1001}
    assert kafka.stop() == 0


def test_zookeeper_with_only_advertised_listeners(engine):
    environment = f"""{ZOOKEEPER}
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
    """
    engine.run(environment, ports=PORTS).wait_until_healthy("cub kafka-ready -b kafka:29092 1 20")
    check_listeners(*LISTENERS)


def test_debezium_with_variables_without_a_prefix(engine):
    kafka = engine.run("NODE_ID=1\nNODE_ROLE=combined\nADVERTISED_HOST_NAME=kafka\nCREATE_TOPICS=changes:2:1")
    kafka.wait_for()
    assert kafka.output("/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --list") == "changes\n"
    kafka.output("pgrep -f kafka-env && ps 1 && wget -q -O - localhost:8080/readyz")
    check_listeners("kafka:9092")


def test_bitnami_with_a_jaas_file(engine):
    file = engine.file('KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_shop="secret"; };')
    environment = "KAFKA_CFG_ADVERTISED_LISTENERS=SASL_PLAINTEXT://kafka:9092\nKAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN"
    kafka = engine.run(environment, mounts={"/opt/bitnami/kafka/config/kafka_jaas.conf": file})
    kafka.wait_for()
    assert "shop" in kafka.output("laminarmq user list")
    check_listeners("kafka:9092", login={**LOGIN, "sasl.password": "secret"})


def test_records_of_50_megabytes(engine):
    environment = f"""{KRAFT}
        KAFKA_MESSAGE_MAX_BYTES=50000000
        KAFKA_MAX_REQUEST_SIZE=50000000
        KAFKA_LOG_RETENTION_HOURS=24
        KAFKA_LOG4J_ROOT_LOGLEVEL=WARN
    """
    engine.run(environment, ports=PORTS).wait_until_healthy("bash -c '</dev/tcp/localhost/9092'")
    check_listeners(*LISTENERS, value=os.urandom(49_999_000))


def test_topics_from_a_variable(engine):
    environment = f"""{ZOOKEEPER}
        KAFKA_ADVERTISED_HOST_NAME=kafka
        KAFKA_CREATE_TOPICS=orders:3:1,prices:1:1:compact
    """
    kafka = engine.run(environment, command=["start-kafka.sh"])
    kafka.wait_until_healthy("netstat -ltn | grep -q :9092")
    kafka.wait_for()
    assert len(metadata("kafka:9092").topics["orders"].partitions) == 3
    assert "cleanup.policy=compact" in kafka.output("kafka-configs.sh --bootstrap-server kafka:9092 --describe --topic prices")
    check_listeners("kafka:9092")


def test_sasl_for_the_host_and_plaintext_for_other_containers(engine):
    module = "org.apache.kafka.common.security.plain.PlainLoginModule required"
    environment = f"""{KRAFT}
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INSIDE:PLAINTEXT,OUTSIDE:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
        KAFKA_SASL_ENABLED_MECHANISMS=PLAIN
        KAFKA_LISTENER_NAME_OUTSIDE_PLAIN_SASL_JAAS_CONFIG={module} user_shop="shop-secret";
    """
    client = engine.file(f"""
        security.protocol=SASL_PLAINTEXT
        sasl.mechanism=PLAIN
        sasl.jaas.config={module} username="shop" password="shop-secret";
    """)
    kafka = engine.run(environment, ports=PORTS, mounts={"/etc/kafka/client.properties": client})
    kafka.wait_until_healthy("kafka-topics --bootstrap-server kafka:9092 --command-config /etc/kafka/client.properties --list")
    check_listeners("localhost:9092", login={**LOGIN, "sasl.password": "shop-secret"})
    check_listeners("kafka:29092")
    assert "shop-secret" not in kafka.log()
    stranger = engine.run(name="init", command=["kafka-topics", "--bootstrap-server", "kafka:9092", "--list"])
    assert stranger.exit_code() == 1
    assert "--user" in stranger.log()


@pytest.mark.parametrize("first_id", [0, 1])
def test_three_brokers_are_one_cluster(engine, first_id):
    ids = {number: first_id + number - 1 for number in [1, 2, 3]}

    def start(number):
        environment = f"""{KRAFT}
            KAFKA_NODE_ID={ids[number]}
            KAFKA_CONTROLLER_QUORUM_VOTERS={ids[1]}@kafka-1:9093,{ids[2]}@kafka-2:9093,{ids[3]}@kafka-3:9093
            KAFKA_ADVERTISED_LISTENERS=INSIDE://kafka-{number}:29092,OUTSIDE://localhost:1909{number}
            KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3
            KAFKA_DEFAULT_REPLICATION_FACTOR=3
        """
        return engine.run(environment, name=f"kafka-{number}", ports={19090 + number: 9092})

    first = start(1)
    assert first.exec("cub kafka-ready -b localhost:29092 3 2").returncode == 1
    assert READY not in first.log()
    second, third = start(2), start(3)
    for node in [first, second, third]:
        node.wait_until_healthy("cub kafka-ready -b localhost:29092 3 20")
        node.wait_until_healthy("kafka-metadata-quorum --bootstrap-server localhost:9092 describe --status | grep -F '[1,2,3]'")
        node.output("kafka-broker-api-versions --bootstrap-server localhost:9092")
        assert node.output("kafka-cluster.sh cluster-id --bootstrap-server localhost:9092") == f"Cluster ID: {CLUSTER_ID}\n"
        node.output("kafka-topics --bootstrap-server localhost:9092 --list")
    published = {f"localhost:1909{number}" for number in ids}
    until(lambda: advertised("localhost:19091") == published, "three brokers")
    check_listeners(*published, *(f"kafka-{number}:29092" for number in ids))
    write("localhost:19091", "replicated", b"kept")
    assert first.stop() == 0
    assert read("localhost:19093", "replicated") == b"kept"
    until(lambda: "2 of 3" in second.exec("cub kafka-ready -b localhost:29092 3 0").stderr, "a missing broker")
    assert second.output("kafka-broker-api-versions --bootstrap-server :29092").count("(id: ") == 2


def test_kubernetes_with_the_variables_of_services(engine):
    volume = engine.new_directory()
    (volume / "lost+found").mkdir(mode=0o700)
    # What `fsGroup` does to a new disk.
    os.chown(volume, 0, 2000)
    volume.chmod(0o2775)
    environment = f"""{KRAFT}
        KAFKA_PORT=tcp://172.18.0.99:9092
        KAFKA_PORT_9092_TCP_ADDR=172.18.0.99
        KAFKA_SERVICE_HOST=172.18.0.99
        KAFKA_SERVICE_PORT=9092
        KAFKA_UI_SERVICE_PORT_HTTP=8080
        LAMINARMQ_SERVICE_HOST=172.18.0.98
    """
    kafka = engine.run(environment, ports=PORTS, mounts={"/var/lib/kafka/data": volume}, user="12345:2000")
    kafka.wait_until_healthy("curl -fsS localhost:8080/readyz")
    check_listeners(*LISTENERS)
    assert "_SERVICE_" not in kafka.log()
    assert "KAFKA_PORT" not in kafka.log()


@pytest.mark.parametrize("directory", ["/mnt/shared/config", "/bitnami/kafka/config", "/etc/kafka", "/kafka/config"])
def test_mounted_server_properties(engine, directory):
    file = engine.file("listeners = PLAINTEXT://:9095\r\nadvertised.listeners=PLAINTEXT://kafka:9095\r\nlog.retention.ms=-1\r\n")
    kafka = engine.run(mounts={f"{directory}/server.properties": file})
    kafka.wait_until_healthy("kafka-topics --bootstrap-server kafka:9095 --create --if-not-exists --topic probe")
    check_listeners("kafka:9095")
    assert " retention.ms=-1 " in kafka.output("kafka-configs --bootstrap-server kafka:9095 --describe --all --topic probe")


def test_command_that_formats_and_starts_with_overrides(engine):
    script = """
        bin/kafka-storage.sh format --standalone -t "$(bin/kafka-storage.sh random-uuid)" -c config/server.properties &&
        exec bin/kafka-server-start.sh config/server.properties \\
            --override listeners=PLAINTEXT://:9096 --override advertised.listeners=PLAINTEXT://$(hostname):9096
    """
    kafka = engine.run("KAFKA_CFG_LISTENERS=PLAINTEXT://:9092", command=["bash", "-c", script])
    kafka.wait_until_healthy("kafka-metadata-quorum.sh --bootstrap-server kafka:9096 describe --replication | grep Leader")
    check_listeners("kafka:9096")
    assert kafka.stop() == 0


def test_init_container_that_starts_before_the_broker(engine):
    script = """
        server='--bootstrap-server kafka:29092'
        kafka-topics $server --list
        for attempt in 1 2; do
            kafka-topics $server --create --if-not-exists --topic seeds --partitions 2 --replication-factor 1
        done
        kafka-configs $server --alter --entity-type topics --entity-name seeds --add-config retention.ms=-1
        echo oak | kafka-console-producer $server --topic seeds
        kafka-console-consumer $server --topic seeds --from-beginning --max-messages 1 | grep -x oak
    """
    init = engine.run(name="init", command=["sh", "-ec", script])
    init.wait_for("waiting up to")
    engine.run(KRAFT, ports=PORTS).wait_until_healthy("kafka-consumer-groups --bootstrap-server localhost:9092 --list")
    assert init.exit_code() == 0
    assert read("localhost:9092", "seeds") == b"oak"
    check_listeners(*LISTENERS)


def test_generic_container_with_a_random_port(engine):
    kafka = engine.run(ports={31877: 9092})
    kafka.wait_for()
    assert advertised("localhost:31877") == {f"{ADDRESSES['kafka']}:9092"}
    write("localhost:31877", "parcels", b"one")
    assert read("localhost:31877", "parcels") == b"one"
    assert "KAFKA_ADVERTISED_LISTENERS" in kafka.log()
    assert "is not on a volume" in kafka.log()
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("kafka", 8080))
