"""One node without settings, apart from its directory and its ports. The changes add the flags of the README."""

import http.client
import ssl

from tests.whole_system.system import Cluster, Member, Refused, System


class NewcomerMember(Member):
    def __init__(self, cluster, number):
        super().__init__(cluster, number)
        self.binary, self.login = cluster.binary, None

    def connect(self, login=...):
        if not self.cluster.admin:
            return super().connect(None)
        _, headers = super().connect(self.cluster.admin)
        return http.client.HTTPSConnection(self.http, timeout=10, context=self.cluster.tls), headers

    def require_caught_up(self):
        try:
            response = self.send("GET", "/readyz?caught-up")
        except (OSError, http.client.HTTPException) as failure:
            raise Refused(repr(failure)) from failure
        if response.status != 200:
            raise Refused(response.body)


class NewcomerCluster(Cluster):
    member = NewcomerMember

    def __init__(self, system, binary):
        self.binary = binary
        # With `--secure`: the name and the password of the administrator, and what `user create` prints for the applications.
        self.admin, self.tls, self.login = None, None, {}
        self.ca_file, self.kcat_file = system.directory / "ca.pem", system.directory / "kcat.conf"
        super().__init__(system, "first", 1)

    def trust(self, certificate, admin_password):
        self.ca_file.write_text(certificate)
        self.tls = ssl.create_default_context(cafile=self.ca_file)
        self.admin = ("admin", admin_password)

    def client_settings(self):
        """For the checks, which read with librdkafka."""
        return self.login | {"bootstrap.servers": self.brokers, "log_level": 0}

    def join_flags(self, node):
        """For a node with an empty directory."""
        others = ",".join(other.peer for other in self.nodes if other is not node)
        return ["--cluster-listen", node.peer, "--join", others, *(self.token_flags(node) if self.admin else [])]

    def token_flags(self, node):
        (node.directory / "token").write_text(self.run("cluster", "token"))
        return ["--join-token-file", node.directory / "token"]


class NewcomerSystem(System):
    def __init__(self, directory, stack, binary):
        super().__init__(directory, stack)
        self.main = NewcomerCluster(self, binary)

    def operator_variables(self, brokers):
        variables = super().operator_variables(brokers)
        if self.main.admin:
            name, password = self.main.admin
            variables |= {"LAMINARMQ_USER": name, "LAMINARMQ_PASSWORD": password, "LAMINARMQ_TLS_CA": str(self.main.ca_file)}
        return variables
