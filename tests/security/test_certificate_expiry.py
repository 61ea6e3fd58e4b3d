"""Health reminds of supplied certificates before they expire, and fails afterwards."""

import json
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from tests.harness.clusters import cluster
from tests.harness.credentials import DAY, Certificate
from tests.harness.nodes import Node
from tests.harness.waiting import eventually


def in_days(days: int) -> float:
    return time.time() + days * DAY


def command_health(node: Node, admin: Certificate, status: int) -> subprocess.CompletedProcess[str]:
    tls = ["--tls-ca", admin.issuer.pem, "--tls-cert", admin.both, "--tls-key", admin.both]
    return node.run("cluster", "health", "--json", *tls, status=status)


def summaries(health: dict[str, Any], part: str) -> str:
    return " ".join(found["summary"] for found in health[part] if found["kind"] == "certificate")


def test_reminders_name_the_certificates_that_expire_within_two_weeks(tmp_path: Path) -> None:
    authority = Certificate(tmp_path, "root", expires=in_days(13))
    server, admin = authority.issue("server", in_days(12)), authority.issue("admin")
    server.both.write_bytes(server.both.read_bytes() + authority.pem.read_bytes())
    with cluster(tmp_path, flags=server.server_flags() + authority.login_flags(), certificate=admin.context()) as [node]:
        health = node.get("cluster")
        assert health["healthy"]
        assert health["reminders"] == json.loads(command_health(node, admin, 0).stdout)["reminders"]
        for text in ['"CN=server" in --tls-cert', '"CN=root" in --tls-cert', '"CN=root" in --tls-client-ca']:
            assert f"{text} of node 1 expires at" in summaries(health, "reminders")
        authority.issue("server", in_days(15))
        eventually("the end of the reminder", lambda: "--tls-cert" not in summaries(node.get("cluster"), "reminders"))


@pytest.mark.slow
def test_health_fails_while_the_certificate_has_expired(tmp_path: Path) -> None:
    def health() -> dict[str, Any]:
        connection.request("GET", "/v1/cluster")
        return json.load(connection.getresponse())

    def has_expired() -> bool:
        nonlocal end
        is_late = time.time() > end
        found = health()
        # A node rejects a certificate that has expired before it was loaded, so that is issued again.
        if is_late and not summaries(found, "problems") + summaries(found, "reminders"):
            end = time.time() + 5
            authority.issue("server", end)
        return "expired at" in summaries(found, "problems")

    authority = Certificate(tmp_path, "root", expires=in_days(30))
    server, admin = authority.issue("server", in_days(30)), authority.issue("admin")
    end = 0.0
    with cluster(tmp_path, flags=server.server_flags() + authority.login_flags(), certificate=admin.context()) as [node]:
        # An open connection outlasts the certificate.
        connection, _ = node.connect()
        assert health()["reminders"] == []
        eventually("the expiry", has_expired)
        assert not health()["healthy"]
        assert "new files of --tls-cert and --tls-key" in command_health(node, admin, 1).stderr
        authority.issue("server", in_days(30))
        eventually("the renewal", lambda: health()["healthy"])
        connection.close()
