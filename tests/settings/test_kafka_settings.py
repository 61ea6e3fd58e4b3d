"""`--kafka-env` and `--kafka-config`."""

import contextlib
import json
import socket
import subprocess

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AclBinding, AdminClient

from tests.harness.clusters import healthy, known_to_all
from tests.harness.nodes import Node, kafka_settings, supervised
from tests.harness.programs import BINARY
from tests.harness.records import values
from tests.harness.waiting import eventually

SECRET = "hunter2"
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
AUTHORIZER = "AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
LISTENERS = "LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093"
ZOOKEEPER = "ZOOKEEPER_CONNECT=zookeeper:2181"


def variables(text):
    """Each item lacks its prefix, and `|` separates them."""
    return dict(f"KAFKA_{it.strip()}".split("=", 1) for it in text.split("|") if it)


def run(text, *words, status=0):
    result = subprocess.run([BINARY, *words], env=variables(text), cwd="/", capture_output=True, text=True, timeout=60)
    assert result.returncode == status and SECRET not in result.stdout + result.stderr, result
    return result


def shown(text, *flags):
    entries = json.loads(run(text, "config", "show", "--json", "--kafka-env", *flags).stdout)
    return {it["name"]: it.get("treatment", it["value"]) for it in entries}


@contextlib.contextmanager
def serving(node, text):
    """Only the HTTP port comes from a flag. The log has only the lines of this start."""
    node.log_file.unlink(missing_ok=True)
    with supervised(node):
        yield node.start_with(["--kafka-env"], variables(text) | {"KAFKA_LOG_DIRS": node.directory / "data"})


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ("LOG_RETENTION_HOURS=1 | LOG_RETENTION_MS=-1", {"default-retention": None}),
        ("LOG_RETENTION_HOURS=1 | LOG_RETENTION_MINUTES='2'", {"default-retention": 120_000}),
        ("LOG_RETENTION_HOURS=2147483647", {"default-retention": None}),
        ("LISTENERS=PLAINTEXT://:9092", {"open-listeners": True, "open-network": False}),
        ("LISTENERS=PLAINTEXT://127.0.0.1:9092", {"open-listeners": False}),
        ("ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092", {"open-listeners": False}),
        ("NUM_PARTITIONS=2 | CFG_NUM_PARTITIONS=1e+02", {"default-partitions": 100}),
        ("NUM_PARTITIONS=2 | CFG_NUM_PARTITIONS=3 | BROKER_RACK=a", {"default-partitions": 2}),
        ("NUM_PARTITIONS=2 | CFG_NUM_PARTITIONS=3 | CFG_BROKER_RACK=a | HEAP_OPTS=b | ENABLE_KRAFT=c", {"default-partitions": 3}),
        (f"{LISTENERS} | {AUTHORIZER} | SUPER_USERS=User:a; User:ANONYMOUS", {"security": None}),
        ("MESSAGE_MAX_BYTES=200000000 | LOG_ROLL_HOURS=1", {"topic-defaults": "log.roll.ms=3600000,message.max.bytes=67108864"}),
        ("LOG_CLEANUP_POLICY=compact, delete", {"topic-defaults": "log.cleanup.policy=compact,delete"}),
        ("LOG_CLEANUP_POLICY=", {"topic-defaults": "log.cleanup.policy="}),
        ("HOST_NAME=127.0.0.1 | ADVERTISED_LISTENERS=PLAINTEXT://localhost:1", {"listen": "127.0.0.1:1"}),
        (f"{LISTENERS} | {AUTHORIZER} | ALLOW_EVERYONE_IF_NO_ACL_FOUND=true", {"security": None}),
        ("PORT=tcp://10.0.0.1:9092 | SSL_SERVICE_HOST=10.0.0.1 | SSL_PORT_9093_TCP_PORT=9093", {"listen": "localhost:9092"}),
        ("ADVERTISED_HOST_NAME=kafka | PORT=9000", {"listen": "0.0.0.0:9000", "advertise": "kafka:9000"}),
        ("ADVERTISED_LISTENERS=PLAINTEXT://:9092", {"advertise": f"{socket.gethostname()}:9092"}),
        (
            "ADVERTISED_LISTENERS=A://kafka:1, B://localhost:2 | LISTENER_SECURITY_PROTOCOL_MAP=A: PLAINTEXT,B:SASL_PLAINTEXT",
            {"listen": "a://0.0.0.0:1,b://0.0.0.0:2", "security": "a=plaintext,b=sasl_plaintext"},
        ),
        ("LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_PLAINTEXT", {"security": "sasl_plaintext"}),
        (f"LISTENERS=SASL_PLAINTEXT://:1 | {AUTHORIZER}", {"acl-mode": "enforce", "super-users": ""}),
        (
            "LISTENERS=SSL://:1 | SSL_KEYSTORE_TYPE=PEM | SSL_KEYSTORE_LOCATION=/own.pem | SSL_CLIENT_AUTH=required"
            " | SSL_TRUSTSTORE_TYPE=PEM | SSL_TRUSTSTORE_LOCATION=/ca.pem",
            {"security": "ssl", "tls-cert": "/own.pem", "tls-client-ca": "/ca.pem"},
        ),
        (f"{LISTENERS} | NODE_ID=0 | CONTROLLER_QUORUM_VOTERS=0@kafka:9093", {"cluster": None, "listen": "0.0.0.0:9092"}),
        (f"{LISTENERS} | CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=localhost:9093", {"cluster": None}),
        # Only the resolver knows this spelling of 127.0.0.1.
        (f"{LISTENERS} | CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=0x7f000001:9093", {"cluster": None}),
        (f"{LISTENERS} | CONTROLLER_QUORUM_VOTERS=1@0x7f000001:9093", {"cluster": None}),
        (f"{ZOOKEEPER} | BROKER_ID=1", {"cluster": None}),
        ("DELETE_TOPIC_ENABLE=true | ZEBRA=hunter2", {"KAFKA_DELETE_TOPIC_ENABLE": "needless", "KAFKA_ZEBRA": "unsupported"}),
    ],
)
def test_translations(given, expected):
    settings = shown(given)
    assert {name: settings[name] for name in expected} == expected


@pytest.mark.parametrize(
    "given",
    [
        "SSL_KEYSTORE_PASSWORD=hunter2",
        "SSL_KEYSTORE_LOCATION=/kafka.jks",
        "SSL_CLIENT_AUTH=requested",
        "LISTENER_NAME_OUTSIDE_SSL_CLIENT_AUTH=required",
        "SASL_ENABLED_MECHANISMS=PLAIN,GSSAPI",
        "SASL_JAAS_CONFIG=hunter2 | LISTENERS=SASL_PLAINTEXT://:1",
        "LISTENERS=OUTSIDE://:1",
        "LISTNERS=SASL_PLAINTEXT://:1",
        AUTHORIZER,
        f"{AUTHORIZER} | SUPER_USERS=User:admin",
        "CONTROLLER_QUORUM_VOTERS=1@first:9093",
        "LOG_RETENTION_DAYS=30",
        "LOG_RETENTION_HOURS=week",
        "LOG_LOCAL_RETENTION_MS=day",
        "PROCESS_ROLES=controller",
        "PROCESS_ROLES=broker | CONTROLLER_QUORUM_VOTERS=1@controller:9093",
        "CONTROLLER_QUORUM_VOTERS=1@first:9093 | NODE_ID=2",
        f"CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=first:9093 | {LISTENERS}",
        f"CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=0x7f000001:9094 | {LISTENERS}",
        f"CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=0x7f000001:9093,0x7f000002:9093 | {LISTENERS}",
        f"{ZOOKEEPER} | BROKER_ID=2",
        f"{ZOOKEEPER} | BROKER_ID=1 | OFFSETS_TOPIC_REPLICATION_FACTOR=3",
        f"{ZOOKEEPER} | BROKER_ID=-1",
        f"{ZOOKEEPER} | ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092",
        f"{ZOOKEEPER} | OFFSETS_TOPIC_REPLICATION_FACTOR=1 | ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092",
        ZOOKEEPER,
    ],
)
def test_refusals_name_the_variable(given):
    for command in ["config", "show"], ["serve", "--temp"]:
        assert next(iter(variables(given))) in run(given, *command, "--kafka-env", status=2).stderr


@pytest.mark.parametrize(
    ("name", "status"),
    [
        ("KAFKA_LISTENER_SECURTY_PROTOCOL_MAP", 2),
        ("KAFKA_SLL_KEYSTORE_LOCATION", 2),
        ("KAFKA_SUPER_USER", 2),
        ("KAFAK_AUTHORIZER_CLASS_NAME", 2),
        ("kafka_ssl_client_auth", 2),
        ("KAFKA2_SSL_CLIENT_AUTH", 0),
        ("KAFKA_ZEBRA", 0),
    ],
)
def test_a_mistyped_variable_for_security_is_an_error(name: str, status: int) -> None:
    command = [BINARY, "config", "show", "--kafka-env"]
    result = subprocess.run(command, env={name: SECRET}, cwd="/", capture_output=True, text=True, timeout=60)
    assert result.returncode == status and SECRET not in result.stdout + result.stderr, result
    assert status == 0 or name in result.stderr


def test_the_user_of_an_internal_listener_does_not_open_another():
    given = "LISTENERS=IN://:1,OUT://:2 | LISTENER_SECURITY_PROTOCOL_MAP=IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT"
    given += f" | LISTENER_NAME_IN_PLAIN_SASL_JAAS_CONFIG={PLAIN} user_broker='hunter2';"
    assert "fewer users" in run(given, "config", "show", "--kafka-env", status=2).stderr


def test_own_settings_override_variables_and_those_the_file(tmp_path):
    file = tmp_path / "server.properties"
    file.write_bytes("\ufeff# mine\r\nnum.partitions : 2 \r\nbroker.rack=a\r\nlog.retention.bytes=\\\r\n  9000\r\n".encode())
    flags = ["--kafka-config", file, "--rack", "c", "--topic-defaults", "max.message.bytes=8KiB"]
    settings = shown("NUM_PARTITIONS=3 | BROKER_RACK=b | MESSAGE_MAX_BYTES=7000", *flags)
    assert (settings["default-partitions"], settings["rack"]) == (3, "c")
    assert settings["topic-defaults"] == "log.retention.bytes=9000,message.max.bytes=8192"


def test_an_empty_file_is_no_set_of_defaults():
    assert "has no settings" in run("", "config", "show", "--kafka-config", "/dev/null", status=2).stderr


def test_variables_are_named_and_ignored_only_on_request():
    given = "LOG_RETENTION_MS=-1 | SSL_KEY_PASSWORD=hunter2 | HOME=/opt/kafka | BROKERS=a:1"
    named = "variables KAFKA_LOG_RETENTION_MS, KAFKA_SSL_KEY_PASSWORD are ignored"
    error = run(given, "config", "show", status=2).stderr
    assert named in error and "add --kafka-env to apply them" in error and "--kafka-env=false" in error
    result = run(given, "config", "show", "--kafka-env=false")
    assert named in result.stderr
    assert result.stdout == run("", "config", "show", "--kafka-env=false").stdout


def test_the_data_of_kafka_stays_untouched(tmp_path):
    (tmp_path / "meta.properties").write_text("version=1\n")
    given = f"LOG_DIRS={tmp_path} | LISTENERS=SASL_PLAINTEXT://127.0.0.1:0"
    for flags in [], ["--cluster-listen", "127.0.0.1:0"]:
        assert "topic copy" in run(given, "serve", "--kafka-env", "--http", "off", *flags, status=2).stderr
    assert [it.name for it in tmp_path.iterdir()] == ["meta.properties"]


def test_passwords_follow_the_settings_and_an_authorizer_enforces_acls(tmp_path):
    node, jaas = Node(tmp_path / "node"), tmp_path / "jaas.conf"
    listener = f"LISTENERS=SASL_PLAINTEXT://{node.kafka}"
    node.login = ("shop", SECRET)
    with serving(node, f"{listener} | CLIENT_USERS=shop,other | CLIENT_PASSWORDS=hunter2,second | CREATE_TOPICS=t:1:1"):
        producer = Producer(kafka_settings(node.ready(), node.login))
        producer.produce("t", "v")
        assert producer.flush(60) == 0 and values(node.read("topics/t/records", offset="start")) == ["v"]
        assert node.send("GET", "/v1/topics", login=None).status == 401
        assert SECRET not in node.log()
    jaas.write_text(f'Client {{ other.Module required; }};\n// ours\nKafkaServer{{{PLAIN}\r\n user_shop="{{new;}}";}};')
    with serving(node, f"{listener} | {AUTHORIZER} | OPTS=-Xmx1g -Djava.security.auth.login.config={jaas}"):
        assert node.ready().send("GET", "/v1/topics/t").status == 401
        assert node.send("GET", "/v1/topics/t", login=("shop", "{new;}")).status == 403
        assert node.send("GET", "/v1/topics/t", login=("other", "second")).status == 401


def test_a_resource_is_open_until_it_has_an_acl(tmp_path):
    node = Node(tmp_path / "node")
    node.login = ("shop", SECRET)
    given = f"LISTENERS=SASL_PLAINTEXT://{node.kafka} | CLIENT_USERS=shop | CLIENT_PASSWORDS=hunter2 | CREATE_TOPICS=t,u"
    with serving(node, f"{given} | {AUTHORIZER} | ALLOW_EVERYONE_IF_NO_ACL_FOUND=true"):
        admin = AdminClient(kafka_settings(node.ready(), node.login))
        acl = AclBinding("topic", "t", "literal", "User:other", "*", "read", "allow")
        admin.create_acls([acl])[acl].result(60)
        eventually("the ACL", lambda: [node.send("GET", f"/v1/topics/{name}").status for name in "tu"] == [403, 200])
        assert "open to every client" in node.log()


def test_changed_defaults_delete_nothing_silently(tmp_path):
    node = Node(tmp_path / "node")
    (node.directory / "data").mkdir()
    (node.directory / "data/.gitkeep").touch()
    listener = f"LISTENERS=PLAINTEXT://{node.kafka}"
    with serving(node, f"{listener} | LOG_CLEANUP_POLICY=compact | CREATE_TOPICS=prices,events:1:1:delete"):
        node.ready()
    with serving(node, f"{listener} | LOG_RETENTION_MS=-1"):
        eventually("the ready line", lambda: "ready kafka=" in node.log())
        assert "expire sooner" not in node.log()
        assert [topic["retention"]["ms"] for topic in node.get("topics")["topics"]] == [None, None]


def test_topics_that_delete_what_the_settings_would_keep_are_named(tmp_path):
    node = Node(tmp_path / "node")
    listener, log = f"LISTENERS=PLAINTEXT://{node.kafka}", node.log_file
    with serving(node, f"{listener} | CREATE_TOPICS=events"):
        node.ready()
    with serving(node, f"{listener} | CREATE_TOPICS=events:1:1:compact"):
        eventually("the warning", lambda: 'topic="events" wanted="compact"' in log.read_text())


@pytest.mark.parametrize(
    "given",
    [
        "LOG_CLEANUP_POLICY=",
        "CLIENT_USERS=shop | CLIENT_PASSWORDS=hunter2",
        "LOG_RETENTION_MS=-1 | CFG_LOG_RETENTION_MS=60000",
        "CFG_LOG_RETENTION_MS=60000 | LOG_RETENTION_MS=-1",
        "NODE_ID=0",
        "KRAFT_CLUSTER_ID=shop",
        "INTER_BROKER_USER=boss | INTER_BROKER_PASSWORD=hunter2 | LISTENERS=SASL_PLAINTEXT://:1",
    ],
)
def test_likely_mistakes_get_a_warning(given):
    assert next(iter(variables(given))) in run(given, "config", "show", "--kafka-env").stderr


@pytest.mark.parametrize("mark", ["meta.json", "meta.properties"])
def test_data_in_a_later_directory_stops_the_start(tmp_path, mark):
    (tmp_path / mark).touch()
    assert "has data" in run(f"LOG_DIRS={tmp_path}/new, {tmp_path}", "config", "show", "--kafka-env", status=2).stderr


def test_a_listener_on_the_port_for_nodes_is_named(tmp_path):
    node = Node(tmp_path / "node")
    given = f"LOG_DIRS={tmp_path}/data | LISTENERS=PLAINTEXT://{node.kafka}"
    flags = ["--cluster", f"1@{node.kafka},2@{node.peer}", "--node-id", "1", "--http", "off"]
    assert "another port for the nodes" in run(given, "serve", "--kafka-env", *flags, status=2).stderr


@pytest.mark.slow
def test_three_voters_become_one_cluster(tmp_path):
    nodes = [Node(tmp_path / str(number)) for number in range(3)]
    voters = ",".join(f"{number}@{it.peer}" for number, it in enumerate(nodes))
    common = f"CONTROLLER_QUORUM_VOTERS={voters} | KRAFT_CLUSTER_ID=shop== | CREATE_TOPICS=prices:2:3:compact"
    with contextlib.ExitStack() as stack:
        for number, it in enumerate(nodes):
            own = f"NODE_ID={number} | LISTENERS=PLAINTEXT://{it.kafka},CONTROLLER://{it.peer}"
            stack.enter_context(serving(it, f"{common} | {own}"))
        healthy([it.ready() for it in nodes])
        assert "shop" in nodes[0].run("cluster", "info").stdout
        known_to_all(nodes, "prices")
        described = nodes[2].run("kafka-topics", "--describe", "--topic", "prices").stdout
        assert all(it in described for it in ["PartitionCount: 2", "ReplicationFactor: 3", "cleanup.policy=compact"])
