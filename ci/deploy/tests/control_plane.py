"""A real etcd, kube-apiserver and kube-controller-manager on loopback. The tests have the network to themselves."""

import contextlib
import json
import secrets
import ssl
import subprocess
import urllib.request

from tools import CHART, helm, run, wait_until

SERVER = "https://127.0.0.1:6443"
ETCD = "http://127.0.0.1:2379"


def make_certificate(directory, names):
    certificate, key = directory / "tls.crt", directory / "tls.key"
    subject = ["-subj", "/CN=test", "-addext", f"subjectAltName={names}"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject, "-out", certificate, "-keyout", key)
    return certificate, key


class ControlPlane(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.processes = {}
        self.token = secrets.token_hex(16)
        self.certificate, self.key = make_certificate(directory, "IP:127.0.0.1")
        self.tls = ssl.create_default_context(cafile=self.certificate)
        self.kubeconfig = directory / "kubeconfig"
        config = {
            "clusters": [{"name": "test", "cluster": {"server": SERVER, "certificate-authority": str(self.certificate)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps(config))

    def start(self):
        (self.directory / "tokens").write_text(f"{self.token},test,test,system:masters\n")
        self.spawn("etcd", "--data-dir=etcd", f"--listen-client-urls={ETCD}", f"--advertise-client-urls={ETCD}")
        self.spawn(
            "kube-apiserver",
            f"--etcd-servers={ETCD}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--token-auth-file=tokens",
            f"--tls-cert-file={self.certificate}",
            f"--tls-private-key-file={self.key}",
            f"--service-account-issuer={SERVER}",
            f"--service-account-key-file={self.key}",
            f"--service-account-signing-key-file={self.key}",
        )
        wait_until("kube-apiserver", self.is_ready)
        controllers = "--controllers=statefulset,deployment,replicaset,job,serviceaccount,pvc-protection"
        self.spawn("kube-controller-manager", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0", controllers)

    def spawn(self, program, *flags):
        log = self.directory / f"{program}.log"
        with log.open("w") as output:
            process = self.enter_context(subprocess.Popen([program, *flags], cwd=self.directory, stdout=output, stderr=output))
        self.callback(process.kill)
        self.processes[log] = process

    def is_ready(self):
        for log, process in self.processes.items():
            assert process.poll() is None, log.read_text()
        with contextlib.suppress(OSError):
            return self.request("GET", "/readyz")

    def request(self, method, path, body=None):
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": content_type}
        request = urllib.request.Request(SERVER + path, body and json.dumps(body).encode(), headers, method=method)
        with urllib.request.urlopen(request, context=self.tls, timeout=60) as response:
            return response.read()


class Namespace:
    """Admits only pods that meet the restricted Pod Security Standard."""

    def __init__(self, control_plane, name):
        self.control_plane = control_plane
        self.name = name
        self.flags = ["--kubeconfig", control_plane.kubeconfig, "--namespace", name]
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        control_plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
        wait_until("the service account", lambda: self.get("serviceaccounts")["items"])

    def request(self, method, path, body=None):
        group = {"statefulsets": "apis/apps", "deployments": "apis/apps", "jobs": "apis/batch"}.get(path.split("/")[0], "api")
        return json.loads(self.control_plane.request(method, f"/{group}/v1/namespaces/{self.name}/{path}", body))

    def get(self, path):
        return self.request("GET", path)

    def create_secret(self, name, data):
        self.request("POST", "secrets", {"metadata": {"name": name}, "stringData": data})

    def kubectl(self, *arguments, input=""):
        return run("kubectl", *self.flags, "--warnings-as-errors", *arguments, input=input)

    def deploy(self, values, release="laminarmq", program="helm"):
        values = {"minReadySeconds": 0} | values
        return helm("upgrade", "--install", release, CHART, *self.flags, values=values, program=program)
