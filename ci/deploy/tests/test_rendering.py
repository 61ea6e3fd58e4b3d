"""The chart without a cluster, as GitOps tools render it."""

import json
import os
import re
import shutil

import pytest
import yaml
from chart_values import EVERYTHING, SECURED
from kubelet import expand
from tools import CHART, PACKAGE, PACKAGING, ROOT, Failed, container_of, helm, only, render, run


def test_chart_passes_lint():
    assert "0 chart(s) failed" in helm("lint", "--strict", CHART, values=EVERYTHING)


def test_example_of_the_manual_renders():
    [example] = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/operations/kubernetes.md").read_text(), re.DOTALL)
    assert "--default-retention=30d" in container_of(render(yaml.safe_load(example)))["args"]


def test_mirror_of_the_manual_is_no_broker_and_has_valid_flags():
    [example] = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/operations/mirrors.md").read_text(), re.DOTALL)
    pod = only("Deployment", render(yaml.safe_load(example)))["spec"]["template"]
    assert pod["metadata"]["labels"]["app.kubernetes.io/component"] == "mirror"
    with pytest.raises(Failed, match=r"/etc/laminarmq/mirror/target\.properties"):
        run(os.environ["LAMINARMQ_BIN"], *pod["spec"]["containers"][0]["args"])


def test_hook_applies_the_files_with_valid_flags():
    values = {"apply": {"files": {"base.toml": "[topics.orders]"}, "args": ["--prune"]}}
    objects = render(values)
    assert only("ConfigMap", objects)["data"] == values["apply"]["files"]
    job = only("Job", objects)
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "post-install,post-upgrade"
    with pytest.raises(Failed, match="cannot read /etc/laminarmq/apply"):
        run(os.environ["LAMINARMQ_BIN"], *job["spec"]["template"]["spec"]["containers"][0]["args"])
    with pytest.raises(Failed, match=r"apply\.caSecret"):
        render(values | {"security": {"enabled": True, "existingSecret": "logins"}})


def test_versions_are_that_of_cargo():
    version = PACKAGE["version"]
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["version"] == version
    assert container_of(render({}))["image"].endswith(f"/laminarmq:{version}")
    manifests = yaml.safe_load_all((PACKAGING / "kubernetes/laminarmq.yaml").read_text())
    services = yaml.safe_load((PACKAGING / "compose.yaml").read_text())["services"].values()
    assert {container["image"] for container in [container_of(manifests), *services]} == {f"laminarmq:{version}"}


def test_rendering_is_repeatable_and_has_no_secret():
    objects = render(EVERYTHING)
    assert objects == render(EVERYTHING, "--is-upgrade") == render(EVERYTHING, program=os.environ["HELM_3"])
    assert "Secret" not in [item["kind"] for item in objects]


def test_values_of_the_previous_release_can_be_reused(tmp_path):
    """`helm upgrade --reuse-values` puts the values of the installed chart in place of values.yaml."""
    chart = shutil.copytree(CHART, tmp_path / "chart")
    # The first release with a commit is the previous one. Its values.yaml is kept as a copy, because a shallow clone lacks that.
    version = re.findall(r"^\| (\d+\.\d+\.\d+) \| `", (ROOT / "docs/reference/releases.md").read_text(), re.MULTILINE)[0]
    shutil.copy(ROOT / f"ci/deploy/released-values/{version}.yaml", chart / "values.yaml")
    mirror = {"mirror": {"enabled": True, "source": "kafka:9092"}}
    restore = SECURED | {"replicas": 1, "restore": {"enabled": True}}
    for program in ("helm", os.environ["HELM_3"]):
        for values in ({}, mirror, restore, EVERYTHING):
            assert render(values, chart=chart, program=program) == render(values, program=program)
    with pytest.raises(Failed, match=r"mirror\.source must name"):
        render({"mirror": {"enabled": True}}, chart=chart)


def variables_of(objects: list[dict]) -> dict[str, str]:
    return {variable["name"]: variable.get("value", "") for variable in container_of(objects)["env"]}


def test_without_logins_only_the_namespace_and_named_peers_are_admitted() -> None:
    own = {"from": [{"podSelector": {}}]}
    monitoring = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}}
    shop = {"namespaceSelector": {"matchLabels": {"team": "7"}}}
    for values, rules in [
        ({}, [own, {"from": [monitoring], "ports": [{"protocol": "TCP", "port": 8080}]}]),
        ({"clients": [shop], "monitoring": []}, [own, {"from": [shop]}]),
        ({"monitoring": None}, [own]),
    ]:
        objects = render({"networkPolicy": values})
        brokers = only("StatefulSet", objects)["spec"]["selector"]
        assert only("NetworkPolicy", objects)["spec"] == {"podSelector": brokers, "policyTypes": ["Ingress"], "ingress": rules}
        assert variables_of(objects)["LAMINARMQ_OPEN_NETWORK"] == "true"
        assert "LAMINARMQ_SECURITY" not in variables_of(objects)


def test_brokers_without_a_policy_are_not_opened() -> None:
    for values in (SECURED, {"networkPolicy": {"enabled": False}}):
        objects = render(values)
        assert "NetworkPolicy" not in [item["kind"] for item in objects]
        assert "LAMINARMQ_OPEN_NETWORK" not in variables_of(objects)


def test_metrics_are_served_under_the_names_of_pods() -> None:
    hosts = variables_of(render({"clusterDomain": "example.com"}, "--namespace", "shop"))["LAMINARMQ_HTTP_HOSTS"]
    assert {"laminarmq.shop", "$(POD_NAME).laminarmq-nodes.shop.svc.example.com"} <= set(hosts.split(","))


def test_mirror_keeps_its_own_resources():
    for requests, expected in [({"cpu": "2"}, {"requests": {"cpu": "2", "memory": "128Mi"}}), (None, {})]:
        values = {"mirror": {"enabled": True, "source": "kafka:9092", "resources": {"requests": requests}}}
        assert only("Deployment", render(values))["spec"]["template"]["spec"]["containers"][0]["resources"] == expected


def test_packaged_chart_has_the_alerts_and_the_dashboard(tmp_path):
    run("helm", "package", CHART, "--destination", tmp_path)
    [archive] = tmp_path.iterdir()
    objects = render(EVERYTHING, chart=archive)
    assert only("PrometheusRule", objects)["spec"] == yaml.safe_load((PACKAGING / "monitoring/alerts.yaml").read_text())
    [dashboard] = only("ConfigMap", objects)["data"].values()
    assert json.loads(dashboard) == json.loads((PACKAGING / "monitoring/grafana-dashboard.json").read_text())


def test_numbers_keep_their_digits():
    settings = {"a": 604800000, "b": 2**53 - 1, "c": 0.5, "d": 0, "e": False, "f": None}
    arguments = container_of(render({"settings": settings}, "--set", f"settings.g={2**63 - 1}"))["args"]
    assert arguments == ["serve", "--a=604800000", f"--b={2**53 - 1}", "--c=0.5", "--d=0", "--e=false", f"--g={2**63 - 1}"]


@pytest.mark.parametrize("text", ["007", "RULE:^CN=(.*)$/$1/", "$(POD_NAME) $$", "{{ .Release.Name }}", "a: \"b' #\\\n---\nü\n"])
def test_text_stays_text(text):
    container = container_of(render({"settings": {"rack": text}, "topicDefaults": {"flush": text}}))
    [defaults] = [variable["value"] for variable in container["env"] if variable["name"] == "LAMINARMQ_TOPIC_DEFAULTS"]
    assert expand(container["args"][1], {"POD_NAME": "pod"}) == f"--rack={text}"
    assert expand(defaults, {"POD_NAME": "pod"}) == f"flush={text}"


def test_shortened_names_stay_distinct():
    releases = ["a" * 52 + "b", "a" * 52 + "c", "a.b", "a-b"]
    assert len({only("StatefulSet", render({}, release=release))["metadata"]["name"] for release in releases}) == len(releases)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"image": {}}, "image.repository is not set"),
        ({"image": {"repository": "laminarmq:1"}}, "image/repository"),
        ({"image": {"repository": "laminarmq", "tag": 1.10}}, "image/tag"),
        ({"replicaCount": 1}, "replicaCount"),
        ({"replicas": 0}, "replicas"),
        ({"storage": {"size": "20GB"}}, "storage/size"),
        ({"httpApi": {"enabled": "false"}}, "httpApi/enabled"),
        ({"security": {"enabled": True}}, "needs security.existingSecret"),
        ({"security": {"existingSecret": "logins"}}, "the cluster would be open"),
        ({"backup": {"url": "s3://bucket"}}, "nothing would be backed up"),
        ({"settings": {"default-retention": 168}}, "has no unit"),
        ({"backup": {"enabled": True}}, "exactly one location"),
        ({"backup": {"enabled": True, "url": "s3://bucket", "existingClaim": "backups"}}, "exactly one location"),
        (SECURED | {"backup": {"enabled": True, "url": "s3://bucket"}}, "needs backup.keySecret"),
        (SECURED | {"monitoring": {"podMonitor": {"enabled": True}}}, "need a login"),
        (SECURED | {"restore": {"enabled": True}}, "set replicas=1"),
        ({"settings": {"data-dir": "/tmp"}}, "use the value storage"),
        ({"topicDefaults": {"retention.ms": 2**63 - 1}}, "put it in quotes"),
    ],
)
def test_wrong_values_are_rejected_with_the_cause(values, message):
    with pytest.raises(Failed, match=message):
        render(values)
