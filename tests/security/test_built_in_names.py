"""A token or a certificate with the name of a built-in user does not log in as that user."""

import time
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, Producer

from tests.harness.clusters import cluster
from tests.harness.credentials import Certificate, Provider, key_set, oauth_flags
from tests.harness.nodes import Node, supervised, wait_for_log
from tests.harness.waiting import eventually


def kafka_error(node: Node, token: str) -> str:
    errors: list[KafkaError] = []
    login = {"security.protocol": "sasl_plaintext", "sasl.mechanism": "OAUTHBEARER"}
    callbacks = {"oauth_cb": lambda _: (token, time.time() + 600), "error_cb": errors.append}
    producer = Producer({"bootstrap.servers": node.kafka, "log_level": 0, **login, **callbacks})

    def failed_logins() -> list[str]:
        producer.poll(0)
        return [error.str() for error in errors if error.code() == KafkaError._AUTHENTICATION]

    return str(eventually("the failed login", failed_logins)[0])


def test_a_token_is_admin_only_while_a_setting_says_so(tmp_path: Path) -> None:
    provider = Provider()
    (tmp_path / "keys").write_text(key_set(provider))
    token = provider.token("admin")
    with cluster(tmp_path, flags=oauth_flags(tmp_path / "keys"), logins=True) as [node]:
        response = node.send("GET", "/v1/users", login=token)
        assert response.status == 401 and b"--external-admin" in response.body
        assert "--external-admin" in kafka_error(node, token)

        node.stop()
        node.start("--external-admin", "--super-users", "User:admin;User:ANONYMOUS").ready()
        cookie = {"Cookie": node.send("POST", "/v1/session", login=token).getheader("Set-Cookie").split(";")[0]}
        assert node.send("GET", "/v1/users", None, cookie, login=None).status == 200
        for name in "ANONYMOUS", "laminarmq-node-1":
            assert node.send("GET", "/v1/users", login=provider.token(name)).status == 401

        node.restart()
        assert node.send("GET", "/v1/users", None, cookie, login=None).status == 401
        assert node.send("GET", "/v1/users").status == 200


@pytest.mark.parametrize("flags", [[], ["--super-users", "admin,ops"]], ids=["default", "listed"])
def test_a_certificate_is_not_admin(tmp_path: Path, flags: list[str]) -> None:
    root = Certificate(tmp_path, "root")
    admin = root.issue("admin")
    logins = ["--tls-client-ca", root.pem, "--tls-principal-rules", "RULE:CN=(.*)/$1/"]
    node = Node(tmp_path / "node", [*root.issue("broker").server_flags(), *logins, *flags])
    node.login = root.issue("shop").context()
    with supervised(node):
        node.start().ready()
        assert node.run("topic", "list", "--tls-ca", root.pem, "--tls-cert", admin.both, status=None).returncode != 0
        wait_for_log(node, "a login failed.*--external-admin")
        response = node.send("GET", "/v1/topics", login=admin.context())
        assert response.status == 401 and b"--external-admin" in response.body
