"""Crosses each way to grant access with its removal, a node that misses the removal, and a restart of all nodes.

`test_endings.py` has the requests that are running when a right ends.
"""

import contextlib
import ssl

import pytest

from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.credentials import Certificate, Provider, key_set, oauth_flags
from tests.harness.marks import slow
from tests.harness.mirrors import Pair
from tests.harness.nodes import ADMIN
from tests.harness.rights import grant
from tests.harness.waiting import eventually

# The access of `leaver` is removed. That of `stayer` shows that nothing else causes the rejections.
USERS = ("leaver", "stayer")
TOPIC = "salaries"
REJECTED = "rejected"


def password_of(user):
    return f"password-of-{user}"


class Password:
    """The other ways override what they do differently."""

    def __init__(self, directory, stack):
        self.directory, self.stack = directory, stack
        self.nodes = stack.enter_context(cluster(directory / "cluster", 3, **self.options()))
        self.admin = self.nodes[0]

    def options(self):
        return {"logins": True}

    def create_users(self):
        for user in USERS:
            self.admin.call("PUT", f"users/{user}", {"password": password_of(user)})

    def grant(self):
        self.create_users()
        self.admin.create(TOPIC)
        for user in USERS:
            grant(self.admin, "read", "topic", TOPIC, user)

    def credentials(self, user):
        return {"login": (user, password_of(user))}

    def remove(self):
        self.admin.call("DELETE", "users/leaver", delete_acls="false")

    def outcome(self, node, user):
        try:
            status = node.send("GET", f"/v1/topics/{TOPIC}/records", **self.credentials(user)).status
        except ssl.SSLError, ConnectionResetError:
            return REJECTED
        return REJECTED if status in (401, 403) else status


class Jaas(Password):
    def options(self):
        self.write_line(USERS)
        return {"logins": True, "prepare": self.add_flags}

    def add_flags(self, nodes):
        for node in nodes:
            node.flags += ["--kafka-config", self.directory / "server.properties", "--advertise", node.kafka]

    def write_line(self, users):
        entries = " ".join(f'user_{user}="{password_of(user)}"' for user in users)
        line = f"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required {entries};"
        (self.directory / "server.properties").write_text(f"listeners=SASL_PLAINTEXT://127.0.0.1:0\n{line}\n")

    def create_users(self):
        """The line has them."""

    def remove(self):
        self.write_line(["stayer"])
        for node in self.nodes[:2]:
            node.stop()
        for node in self.nodes[:2]:
            node.start()


class Token(Password):
    """Each user has a signing key of its own, and the provider withdraws one."""

    def options(self):
        self.providers = {user: Provider() for user in USERS}
        (self.directory / "keys").write_text(key_set(*self.providers.values()))
        return {"logins": True, "flags": oauth_flags(self.directory / "keys")}

    def create_users(self):
        self.tokens = {user: provider.token(user) for user, provider in self.providers.items()}

    def credentials(self, user):
        return {"login": self.tokens[user]}

    def remove(self):
        (self.directory / "keys").write_text(key_set(self.providers["stayer"]))


class ClientCertificate(Password):
    """Each certificate is trusted by itself, so that it can be withdrawn."""

    def options(self):
        root = Certificate(self.directory, "root")
        self.certificates = {user: root.issue(user) for user in (*USERS, "operator")}
        self.trust(self.certificates)
        flags = [*root.issue("broker").server_flags(), "--tls-client-ca", self.directory / "trusted.pem"]
        flags += ["--tls-principal-rules", "RULE:CN=(.*)/$1/", "--super-users", "operator"]
        return {"flags": flags, "certificate": self.certificates["operator"].context()}

    def trust(self, users):
        (self.directory / "trusted.pem").write_text("".join(self.certificates[user].pem.read_text() for user in users))

    def create_users(self):
        """A certificate needs no stored user."""

    def credentials(self, user):
        return {"login": self.certificates[user].context()}

    def remove(self):
        self.trust(["stayer", "operator"])


class Cookie(Password):
    def create_users(self):
        super().create_users()
        sessions = {user: self.admin.send("POST", "/v1/session", login=(user, password_of(user))) for user in USERS}
        self.cookies = {user: response.getheader("Set-Cookie").split(";")[0] for user, response in sessions.items()}

    def credentials(self, user):
        return {"login": None, "headers": {"Cookie": self.cookies[user]}}

    def remove(self):
        assert self.nodes[1].send("DELETE", "/v1/session", **self.credentials("leaver")).status == 204


class MirroredAcl(Password):
    """The nodes are a standby, in which another topic that the ACLs cover was promoted."""

    def grant(self):
        self.create_users()
        [self.source] = self.stack.enter_context(cluster(self.directory / "source", logins=True))
        for topic in (TOPIC, "promoted"):
            self.source.create(topic)
        for user in USERS:
            grant(self.source, "read", "topic", "*", user)
        flags = ["--acls", "--no-schemas", *self.admin_login("--"), *self.admin_login("--to-")]
        both = Pair(self.source, self.admin, flags)
        self.stack.enter_context(both.running())
        both.await_ends(TOPIC, "promoted")
        eventually("the ACL", lambda: self.outcome(self.admin, "leaver") == 200)
        both.promote("--force", "--topics", "promoted")

    def admin_login(self, prefix):
        password = self.directory / "source/password"
        return [f"{prefix}security=sasl_plaintext", f"{prefix}user={ADMIN[0]}", f"{prefix}password-file={password}"]

    def remove(self):
        login = self.admin_login("--")
        self.source.run("acl", "delete", "--principal", "leaver", "--yes", *login)


@pytest.mark.parametrize("kind", [Password, slow(Jaas), slow(Token), slow(ClientCertificate), Cookie, slow(MirroredAcl)])
def test_what_is_taken_away_stays_away(tmp_path, kind):
    with contextlib.ExitStack() as stack:
        way = kind(tmp_path, stack)
        nodes, absent = way.nodes, way.nodes[2]

        def await_outcome(user, outcome, among):
            for node in among:
                eventually(f"{outcome} for {user} at {node.http}", lambda node=node: way.outcome(node, user) == outcome)

        def check_after_start(among):
            """A node that has started may not admit the user even for a moment."""
            for node in among:
                node.ready()
                assert way.outcome(node, "leaver") == REJECTED
            await_outcome("stayer", 200, among)
            assert [way.outcome(node, "leaver") for node in among] == [REJECTED] * len(among)

        way.grant()
        known_to_all(nodes, TOPIC)
        for user in USERS:
            await_outcome(user, 200, nodes)
        healthy(nodes)

        absent.stop()
        way.remove()
        await_outcome("stayer", 200, nodes[:2])
        await_outcome("leaver", REJECTED, nodes[:2])

        absent.start()
        check_after_start([absent])

        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        check_after_start(nodes)
