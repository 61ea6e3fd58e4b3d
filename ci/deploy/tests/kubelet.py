"""Stands in for the kubelet and the DNS: runs the pods that the real controllers create, and reports the results of their probes.

It acts only while a test waits. It restarts only a mirror that was started too early, so that a crash fails the test.
"""

import base64
import os
import re

from containers import USER, Container, volume
from tools import wait_until


def expand(text, variables):
    """Kubernetes replaces $(NAME) if the variable is defined earlier, and $$ by $."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda match: variables.get(match[1], match[0]) if match[1] else "$", text)


def variables_of(pod):
    metadata = pod["metadata"]
    fields = {f"metadata.{name}": metadata[name] for name in ("name", "namespace")}
    fields |= {f"metadata.labels['{name}']": value for name, value in metadata["labels"].items()}
    variables = {}
    for variable in pod["spec"]["containers"][0].get("env", []):
        if "valueFrom" in variable:
            variables[variable["name"]] = fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        else:
            variables[variable["name"]] = expand(variable["value"], variables)
    return variables


def is_ready(pod):
    return any(condition["type"] == "Ready" for condition in pod["status"].get("conditions", []))


def is_mirror(pod):
    return pod["metadata"]["labels"].get("app.kubernetes.io/component") == "mirror"


def was_too_early(pod, container):
    """A mirror exits if a cluster is unreachable at its start, and relies on a restart."""
    return is_mirror(pod) and container.process.poll() == 1 and "cannot reach" in container.log.read_text().splitlines()[-1]


class Kubelet:
    def __init__(self, namespace, directory):
        self.namespace = namespace
        self.directory = directory
        # By the uid of the pod.
        self.containers = {}

    def roll_out(self, name="laminarmq"):
        """Waits until all pods of a StatefulSet are current and ready, and returns their containers by node id."""
        self.await_pods(f"statefulsets/{name}")
        pods = [pod for pod in self.namespace.get("pods")["items"] if pod["metadata"]["generateName"] == f"{name}-"]
        return {int(variables_of(pod)["LAMINARMQ_NODE_ID"]): self.container(pod) for pod in pods}

    def roll_out_deployment(self, name):
        """Waits until the only pod of a Deployment is current and ready, and returns its container."""
        self.await_pods(f"deployments/{name}")
        labels = self.namespace.get(f"deployments/{name}")["spec"]["selector"]["matchLabels"]
        [pod] = [pod for pod in self.namespace.get("pods")["items"] if labels.items() <= pod["metadata"]["labels"].items()]
        return self.container(pod)

    def await_pods(self, path):
        def is_complete():
            owner = self.namespace.get(path)
            self.synchronize()
            status = owner["status"]
            counts = {status.get(count) for count in ("replicas", "readyReplicas", "updatedReplicas")}
            is_current = status.get("observedGeneration") == owner["metadata"]["generation"]
            return is_current and counts == {owner["spec"]["replicas"]}

        wait_until(f"the pods of {path}", is_complete)

    def complete(self, job):
        def has_succeeded():
            self.synchronize()
            return self.namespace.get(f"jobs/{job}")["status"].get("succeeded")

        wait_until(f"the job {job}", has_succeeded)

    def container(self, pod):
        return self.containers[pod["metadata"]["uid"]]

    def synchronize(self):
        pods = {pod["metadata"]["uid"]: pod for pod in self.namespace.get("pods")["items"]}
        for uid in self.containers.keys() - pods.keys():
            self.containers[uid].stop()
            self.containers.pop(uid).remove()
        for uid in pods.keys() - self.containers.keys():
            self.containers[uid] = self.create(pods[uid])
        hosts = self.hosts(pods.values())
        for uid, container in self.containers.items():
            container.set_hosts(hosts)
            if not container.process or was_too_early(pods[uid], container):
                container.start([expand(word, variables_of(pods[uid])) for word in pods[uid]["spec"]["containers"][0]["args"]])
        for pod in pods.values():
            # A mirror has no probes, so it counts as ready before it can fail.
            is_checked = pod["status"]["phase"] == "Pending" or is_mirror(pod)
            if is_checked and (status := self.status(pod)):
                self.namespace.request("PATCH", f"pods/{pod['metadata']['name']}/status", {"status": status})

    def create(self, pod):
        spec = pod["spec"]
        assert spec["securityContext"]["runAsUser"] == USER and not spec["enableServiceLinks"]
        group = spec["securityContext"]["fsGroup"]
        sources = {source["name"]: self.volume(source, group) for source in spec.get("volumes", [])}
        mounts = {
            mount["mountPath"]: (sources[mount["name"]], "ro" if mount.get("readOnly") else "rw")
            for mount in spec["containers"][0].get("volumeMounts", [])
        }
        return Container(self.directory, variables_of(pod), mounts)

    def volume(self, source, group):
        if "persistentVolumeClaim" in source:
            claim = self.namespace.get(f"persistentvolumeclaims/{source['persistentVolumeClaim']['claimName']}")
            return volume(self.directory / claim["metadata"]["uid"], group)
        secret = self.namespace.get(f"secrets/{source['secret']['secretName']}")
        directory = self.directory / secret["metadata"]["uid"]
        if not directory.exists():
            directory.mkdir()
            for key, content in secret["data"].items():
                (directory / key).write_bytes(base64.b64decode(content))
                (directory / key).chmod(source["secret"]["defaultMode"])
                os.chown(directory / key, 0, group)
        return directory

    def hosts(self, pods):
        """A Service leads to one of its pods. A headless one also names each of them."""
        addresses = {}
        for service in self.namespace.get("services")["items"]:
            name = service["metadata"]["name"]
            spec = service["spec"]
            for pod in pods:
                is_selected = spec["selector"].items() <= pod["metadata"]["labels"].items()
                if is_selected and (is_ready(pod) or spec.get("publishNotReadyAddresses")):
                    addresses[name] = self.container(pod).address
                    if spec["clusterIP"] == "None" and pod["spec"]["subdomain"] == name:
                        addresses[f"{pod['spec']['hostname']}.{name}"] = addresses[name]
        return addresses | {f"{name}.{self.namespace.name}.svc": address for name, address in addresses.items()}

    def status(self, pod):
        container = self.container(pod)
        code = container.process.poll()
        if pod["spec"]["restartPolicy"] == "Never" and not code:
            return {"phase": "Succeeded"} if code == 0 else None
        if was_too_early(pod, container):
            return None
        assert code is None, container.log.read_text()
        [spec] = pod["spec"]["containers"]
        ports = {port["name"]: port["containerPort"] for port in spec.get("ports", [])}
        probes = [spec[probe]["httpGet"] for probe in ("readinessProbe", "livenessProbe") if probe in spec]
        if all(container.responds(ports[probe["port"]], probe["path"]) for probe in probes):
            return {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        return None
