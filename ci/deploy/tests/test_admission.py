"""The chart against the API server and the controllers, without running its pods."""

import json
import os

import pytest
import yaml
from chart_values import EVERYTHING, SECURED
from control_plane import Namespace
from tools import Failed, render, run, wait_until


@pytest.fixture(scope="module")
def monitoring_kinds(control_plane):
    """The kinds of the Prometheus Operator, without their schemas."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    for kind in ("PodMonitor", "PrometheusRule"):
        plural = f"{kind.lower()}s"
        spec = {
            "group": "monitoring.coreos.com",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        }
        definition = {"metadata": {"name": f"{plural}.{spec['group']}"}, "spec": spec}
        control_plane.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    listing = ["kubectl", "--kubeconfig", control_plane.kubeconfig, "api-resources", "--api-group", spec["group"], "-o", "name"]
    wait_until("the new kinds", lambda: len(run(*listing).split()) == 2)


@pytest.mark.parametrize("more", [{}, {"replicas": 1, "restore": {"enabled": True, "args": ["--point=1"]}}], ids=json.dumps)
def test_all_values_pass_strict_validation(namespace, monitoring_kinds, more):
    objects = render(EVERYTHING | more, "--namespace", namespace.name)
    created = namespace.kubectl("apply", "--server-side", "--validate=strict", "-f", "-", input=yaml.safe_dump_all(objects))
    assert len(created.splitlines()) == len(objects)


def test_namespace_enforces_the_restricted_standard(namespace):
    objects = render({"podSecurityContext": {"runAsNonRoot": False}}, "--namespace", namespace.name)
    with pytest.raises(Failed, match="violate PodSecurity"):
        namespace.kubectl("apply", "-f", "-", input=yaml.safe_dump_all(objects))


@pytest.mark.parametrize("release", ["a" * 53, "a" * 42, "1.5", "true"])
def test_any_release_name_gets_pods(control_plane, monitoring_kinds, release):
    namespace = Namespace(control_plane, release.replace(".", ""))
    namespace.deploy(EVERYTHING, release)
    wait_until("the pods of three brokers and the mirror", lambda: len(namespace.get("pods")["items"]) == 4)


@pytest.mark.parametrize("program", ["helm", os.environ["HELM_3"]], ids=["helm-4", "helm-3"])
def test_upgrades_that_lose_nodes_are_rejected(namespace, program):
    namespace.deploy({"firstNode": 3}, program=program)
    for values, message in [
        ({"firstNode": 3, "replicas": 2}, "would stop node 5"),
        ({"replicas": 5}, "present nodes, 3 to 5"),
        ({"firstNode": 6}, "present nodes, 3 to 5"),
        (SECURED | {"replicas": 1, "restore": {"enabled": True}}, "restore into a new release"),
    ]:
        with pytest.raises(Failed, match=message):
            namespace.deploy(values, program=program)
    namespace.deploy({"firstNode": 3, "replicas": 4}, program=program)
    assert namespace.get("statefulsets/laminarmq")["spec"]["replicas"] == 4
