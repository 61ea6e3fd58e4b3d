"""Real brokers in the pods of the chart and of the plain manifests."""

import contextlib
import json
import re
import secrets
import signal

import pytest
import yaml
from chart_values import SECURED
from control_plane import make_certificate
from tools import PACKAGING, ROOT, Failed, only, render, run, wait_until

SERVICE = ["-b", "laminarmq:9092"]


def members(container):
    container.execute("cluster", "health", "--wait", "2m")
    return sorted(node["node"] for node in json.loads(container.execute("cluster", "info", "--json"))["nodes"])


def await_mirrored(kubelet, node, expected):
    def has_arrived():
        kubelet.synchronize()
        # The topic is missing until the mirror has created it.
        with contextlib.suppress(Failed):
            return node.values("orders") == expected

    wait_until(f"the records {expected}", has_arrived)


def test_one_node_has_its_topics_and_keeps_records(namespace, kubelet):
    values = {
        "replicas": 1,
        "topics": ["orders:3", "prices:1:1:compact"],
        "topicDefaults": {"max.message.bytes": 8388608, "segment.bytes": "64MiB"},
        "settings": {"auto-create-topics": False, "default-retention": "30d"},
    }
    namespace.deploy(values)
    node = kubelet.roll_out()[1]
    node.produce("orders", "first", "-p", "2", *SERVICE)
    described = node.execute("topic", "describe", "prices", "--json")
    assert '"compact"' in described and '"2592000000"' in described
    large = "x" * 2_000_000
    node.produce("orders", large)
    with pytest.raises(Failed, match="--http-api"):
        node.fetch("http://laminarmq:8080/subjects")

    run("helm", "uninstall", "laminarmq", *namespace.flags)
    # The garbage collector does not run.
    namespace.request("DELETE", "pods")
    namespace.deploy(values | {"httpApi": {"enabled": True}, "extraHosts": ["queue.example.com"]})
    node = kubelet.roll_out()[1]
    assert node.values("orders", *SERVICE) == ["first", large]
    for host in ["laminarmq", f"laminarmq.{namespace.name}.svc.cluster.local", "queue.example.com"]:
        assert json.loads(node.fetch(f"http://{host}:8080/subjects")) == []


def test_cluster_grows_shrinks_and_grows_again(namespace, kubelet):
    def resize(first, replicas):
        namespace.deploy({"firstNode": first, "replicas": replicas, "topics": ["orders:4"]})
        node = kubelet.roll_out()[first + replicas - 1]
        assert members(node) == list(range(first, first + replicas))
        return node

    resize(1, 1).produce("orders", "a")
    node = resize(1, 3)
    node.produce("orders", "b")
    node = resize(1, 5)
    node.produce("orders", "c")
    for removed in ("1", "2"):
        node.execute("cluster", "remove", removed)
    resize(3, 3).produce("orders", "d")
    assert resize(3, 4).values("orders", *SERVICE) == ["a", "b", "c", "d"]


@pytest.mark.parametrize("security", [{}, SECURED["security"]], ids=["open", "secured"])
def test_new_nodes_join_a_cluster_that_did_not_respond_at_first(namespace, kubelet, logins, security):
    def new_nodes_wait():
        kubelet.synchronize()
        return sum("waiting for these nodes" in node.log.read_text() for node in kubelet.containers.values()) == 2

    namespace.create_secret("logins", logins)
    namespace.deploy({"replicas": 1, "security": security})
    first = kubelet.roll_out()[1]
    first.produce("orders", "first")
    first.process.send_signal(signal.SIGSTOP)
    namespace.deploy({"replicas": 3, "security": security})
    wait_until("the new nodes", new_nodes_wait)
    first.process.send_signal(signal.SIGCONT)
    node = kubelet.roll_out()[3]
    assert members(node) == [1, 2, 3]
    assert node.values("orders") == ["first"]


def test_cluster_shrinks_to_one_node(namespace, kubelet):
    namespace.deploy({})
    node = kubelet.roll_out()[3]
    node.produce("orders", "first")
    node.execute("topic", "alter-replication", "orders", "-r", "1")
    for removed in ("1", "2"):
        node.execute("cluster", "remove", removed)
    namespace.deploy({"firstNode": 3, "replicas": 1})
    assert kubelet.roll_out()[3].values("orders") == ["first"]


def test_secured_cluster_is_upgraded_and_restored(namespace, kubelet, logins):
    namespace.create_secret("logins", logins)
    namespace.create_secret("backup-key", {"backup.key": secrets.token_hex(32)})
    claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    namespace.request("POST", "persistentvolumeclaims", {"metadata": {"name": "backups"}, "spec": claim})
    namespace.deploy(SECURED | {"topics": ["orders:2:3"]})
    node = kubelet.roll_out()[1]
    node.produce("orders", "kept")
    authority = node.trust()
    admin = [*authority, "--user", f"admin:{logins['admin.password']}"]
    with pytest.raises(Failed, match="401"):
        node.fetch("https://laminarmq:8080/subjects", *authority)
    monitored = SECURED | {"monitoring": {"podMonitor": {"enabled": True, "loginSecret": "scrape"}}}
    [scrape] = only("PodMonitor", render(monitored, "--namespace", namespace.name))["spec"]["podMetricsEndpoints"]
    assert "laminarmq_ready 1" in node.fetch(
        f"{scrape['scheme']}://{scrape['tlsConfig']['serverName']}:8080{scrape['path']}", *admin
    )

    namespace.deploy(SECURED | {"monitoring": {"openMetrics": True}})
    node = kubelet.roll_out()[1]
    assert members(node) == [1, 2, 3]
    node.execute("backup", "now")
    assert "laminarmq_backup_age_seconds_max" in node.fetch(f"http://{node.address}:8080/metrics")

    single = SECURED | {"replicas": 1}
    namespace.deploy(single | {"restore": {"enabled": True}}, "new")
    with pytest.raises(Failed, match="has not succeeded"):
        namespace.deploy(single, "new")
    kubelet.complete("new-laminarmq-restore")
    with pytest.raises(Failed, match="must start alone"):
        namespace.deploy(SECURED, "new")
    namespace.deploy(single, "new")
    kubelet.roll_out("new-laminarmq")
    namespace.deploy(SECURED, "new")
    node = kubelet.roll_out("new-laminarmq")[3]
    node.execute("topic", "alter-replication", "orders", "-r", "3")
    node.execute("backup", "resume-expiry", "--yes")
    node.execute("backup", "now")
    assert members(node) == [1, 2, 3]
    assert node.values("orders") == ["kept"]
    assert "orders" in node.fetch("https://new-laminarmq:8080/v1/topics", *admin)


def test_own_certificate_and_longest_name(namespace, kubelet, logins, tmp_path):
    name = "a" * 52
    certificate, key = make_certificate(tmp_path, f"DNS:{name},DNS:*.{name}-nodes.{namespace.name}.svc")
    namespace.kubectl("create", "secret", "tls", "own", "--cert", certificate, "--key", key)
    namespace.create_secret("logins", logins)
    namespace.deploy({"fullnameOverride": name, "security": SECURED["security"] | {"tlsSecret": "own"}})
    nodes = kubelet.roll_out(name)
    nodes[1].produce("orders", "first")
    assert nodes[2].values("orders") == ["first"]
    nodes[3].fetch(f"https://{name}:8080/readyz", "--cacert", certificate)


def test_mirror_is_installed_with_its_release_and_follows_the_source(namespace, kubelet):
    values = {"replicas": 1, "httpApi": {"enabled": True}}
    namespace.deploy(values, "main")
    source = kubelet.roll_out("main-laminarmq")[1]
    source.produce("orders", "first")
    schema = ["--header", "Content-Type: application/json", "--data", json.dumps({"schema": '"string"'})]
    source.fetch("http://main-laminarmq:8080/subjects/orders-value/versions", *schema)
    # The mirror starts together with the broker, before the Service leads anywhere.
    namespace.deploy(values | {"mirror": {"enabled": True, "source": "main-laminarmq:9092"}})
    mirror = kubelet.roll_out_deployment("laminarmq-mirror")
    target = kubelet.roll_out()[1]
    await_mirrored(kubelet, target, ["first"])
    source.produce("orders", "second")
    await_mirrored(kubelet, target, ["first", "second"])
    wait_until("the schema", lambda: json.loads(target.fetch("http://laminarmq:8080/subjects")) == ["orders-value"])
    # The first process of a container ignores SIGTERM unless it handles it.
    mirror.stop()
    assert mirror.process.returncode == 0


def test_mirror_of_the_manual_connects_secured_releases(namespace, kubelet, logins):
    def client_properties(node):
        login = f'username="admin" password="{logins["admin.password"]}"'
        properties = {
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.jaas.config": f"org.apache.kafka.common.security.scram.ScramLoginModule required {login};",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.certificates": node.execute("cluster", "ca").replace("\n", "\\n"),
        }
        return "".join(f"{name}={value}\n" for name, value in properties.items())

    namespace.create_secret("logins", logins)
    namespace.create_secret("kafka", logins | {"cluster.secret": secrets.token_hex(32)})
    values = {"replicas": 1, "security": SECURED["security"], "httpApi": {"enabled": True}}
    namespace.deploy(values | {"fullnameOverride": "kafka", "security": {"enabled": True, "existingSecret": "kafka"}}, "main")
    namespace.deploy(values)
    source, target = kubelet.roll_out("kafka")[1], kubelet.roll_out()[1]
    source.produce("orders", "first")
    files = {"source.properties": client_properties(source), "target.properties": client_properties(target)}
    namespace.create_secret("mirror-logins", files)
    [example] = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/operations/mirrors.md").read_text(), re.DOTALL)
    namespace.deploy(values | yaml.safe_load(example))
    kubelet.roll_out_deployment("laminarmq-mirror")
    await_mirrored(kubelet, target, ["first"])


def test_plain_manifests_offer_the_registry_on_request(namespace, kubelet):
    manifests = PACKAGING / "kubernetes/laminarmq.yaml"
    namespace.kubectl("apply", "--validate=strict", "-f", manifests)
    namespace.request("PATCH", "statefulsets/laminarmq", {"spec": {"minReadySeconds": 0}})
    node = kubelet.roll_out()[1]
    node.produce("orders", "first", *SERVICE)
    with pytest.raises(Failed, match="--http-api"):
        node.fetch("http://laminarmq:8080/subjects")
    namespace.kubectl(*re.search(r"kubectl (set env .*)", manifests.read_text())[1].split())
    node = kubelet.roll_out()[3]
    assert json.loads(node.fetch("http://laminarmq:8080/subjects")) == []
    assert node.values("orders", *SERVICE) == ["first"]


def test_kustomization_secures_the_plain_manifests(namespace, kubelet, logins):
    namespace.create_secret("laminarmq", logins)
    namespace.kubectl("apply", "--validate=strict", "-k", PACKAGING / "kubernetes")
    node = kubelet.roll_out()[1]
    node.produce("orders", "first")
    request = [f"https://laminarmq.{namespace.name}.svc:8080/v1/topics", *node.trust()]
    assert "orders" in node.fetch(*request, "--user", f"admin:{logins['admin.password']}")
    with pytest.raises(Failed, match="401"):
        node.fetch(*request)
