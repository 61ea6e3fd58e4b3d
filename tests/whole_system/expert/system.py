"""Two clusters with logins, and the mirror between them."""

import subprocess

from tests.harness.nodes import ADMIN, kafka_settings
from tests.harness.programs import BINARY
from tests.whole_system.system import SHOP, Cluster, System

FLAGS = ["--memory", "128MiB", "--group-initial-rebalance-delay", "0s", "--backup-interval", "10s"]
MIRRORED = ["events", "payments", "state", "archive", "clicks", "scratch", "jobs", "dlq.jobs"]
MIRRORED += ["ticks", "dlq.ticks", "calls", "dlq.calls"]
# In seconds.
MAX_LAG = 30


class ExpertCluster(Cluster):
    def __init__(self, system, name, size):
        super().__init__(system, name, size)
        self.flags = [*FLAGS, "--backup", self.url, "--security", "sasl_plaintext", "--admin-password-file", system.password]
        self.flags += ["--backup-key-file", system.backup_key]
        if size > 1:
            self.flags += ["--cluster-secret-file", system.secret]
            members = ",".join(f"{node.number}@{node.link.address}" for node in self.nodes)
            for node in self.nodes:
                node.flags += ["--cluster", members, "--node-id", str(node.number), "--cluster-listen", node.peer]

    def client_settings(self):
        return kafka_settings(self.nodes[0], SHOP) | {"bootstrap.servers": self.brokers, "log_level": 0}


class ExpertSystem(System):
    def __init__(self, directory, size, stack):
        super().__init__(directory, stack)
        self.password, self.secret = directory / "password", directory / "secret"
        self.password.write_text(ADMIN[1])
        self.secret.write_text("the nodes of this test share this secret")
        self.main, self.standby = ExpertCluster(self, "first", size), ExpertCluster(self, "second", 1)
        self.mirror = None
        stack.callback(self.stop_mirror)

    def operator_variables(self, brokers):
        return super().operator_variables(brokers) | {
            "LAMINARMQ_USER": ADMIN[0],
            "LAMINARMQ_PASSWORD": ADMIN[1],
            "LAMINARMQ_CLIENT_SECURITY": "sasl_plaintext",
            "LAMINARMQ_SASL_MECHANISM": "PLAIN",
        }

    def mirror_words(self, verb):
        login = ["--to-security=sasl_plaintext"]
        for prefix in ["--to-", "--registry-", "--to-registry-"]:
            login += [f"{prefix}user={ADMIN[0]}", f"{prefix}password-file={self.password}"]
        return ["mirror", verb, "--to-brokers", self.standby.brokers, *login, "--acls", "--topics", "|".join(MIRRORED)]

    def start_mirror(self, *flags):
        self.mirror_flags = flags
        command = [BINARY, *self.mirror_words("run"), "--max-lag", f"{MAX_LAG}s", *flags]
        with open(self.directory / "mirror.log", "ab") as log:
            self.mirror = subprocess.Popen(command, env=self.operator_variables(self.main.brokers), stdout=log, stderr=log)

    def supervise(self):
        """As its service unit does."""
        if self.mirror and self.mirror.poll() is not None:
            self.start_mirror(*self.mirror_flags)

    def stop_mirror(self):
        if self.mirror:
            self.mirror.kill()
            self.mirror.wait()
            self.mirror = None
