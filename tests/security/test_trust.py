"""The certificates and tokens with which commands reach a registry, and brokers the keys of an OAuth provider."""

import contextlib
import re
import shutil
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from tests.harness.clusters import cluster
from tests.harness.credentials import Certificate, Provider, key_set, oauth_flags
from tests.harness.marks import slow
from tests.harness.programs import ROOT
from tests.harness.waiting import eventually


@contextlib.contextmanager
def https_server(certificate, clients, content, token):
    """It requires a client certificate and a bearer token. Yields its URL."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200 if self.headers["Authorization"] == f"Bearer {token}" else 401)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content.encode())

    context = certificate.context(ssl.PROTOCOL_TLS_SERVER)
    context.load_verify_locations(clients.pem)
    context.verify_mode = ssl.CERT_REQUIRED
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()


def server_and_trust(root, kind):
    server = Certificate(root.directory, "server", None if kind == "self-signed" else root)
    if kind != "directory":
        return server, server.pem
    (directory := root.directory / "trusted").mkdir()
    shutil.copy(root.pem, directory)
    return server, directory


@pytest.mark.parametrize("kind", ["self-signed", slow("pinned"), slow("directory")])
def test_commands_trust_the_registry_as_they_trust_the_broker(tmp_path, kind):
    root = Certificate(tmp_path, "root")
    server, trust = server_and_trust(root, kind)
    admin = root.issue("admin")
    context = admin.context()
    context.load_verify_locations(server.pem)
    clients = ["--tls-client-ca", trust if kind == "directory" else root.pem, "--super-users", "CN=admin"]
    with cluster(tmp_path, flags=server.server_flags() + clients, certificate=context) as [node]:
        node.run("topic", "list", "--tls-ca", trust, "--tls-cert", admin.both)
        listing = ["schema", "list", "--registry", f"https://{node.http}"]
        for flag in ("--registry-cert", "--tls-cert"):
            node.run(*listing, "--registry-ca", trust, flag, admin.both)
        assert "its authority with --registry-ca" in node.run(*listing, status=1).stderr
        stranger = Certificate(tmp_path, "other").issue("stranger")
        rejected = node.run(*listing, "--registry-ca", trust, "--registry-cert", stranger.both, status=1)
        assert re.search("unknown authority.*--registry-cert", rejected.stderr)
        node.audited(listener="http", outcome="denied", claimed_user="CN=stranger")


def test_keys_come_from_a_url_that_needs_a_login(tmp_path):
    root, provider = Certificate(tmp_path, "root"), Provider()
    server, trust = server_and_trust(root, "self-signed")
    (token := tmp_path / "token").write_text("outdated")
    flags = ["--oauth-ca", trust, "--oauth-cert", root.issue("broker").both, "--oauth-token-file", token]
    with (
        https_server(server, root, key_set(provider), "current") as url,
        cluster(tmp_path, flags=oauth_flags(url) + flags, logins=True) as [node],
    ):
        response = node.send("GET", "/v1/session", login=provider.token("shop"))
        assert response.status == 503 and "keys of the OAuth provider" in response.data["detail"]
        eventually("the warning", lambda: "--oauth-token-file" in node.log())
        token.write_text("Bearer current\r\n")
        eventually("the keys", lambda: node.send("GET", "/v1/session", login=provider.token("shop")).status == 200)


def test_the_manual_lists_the_algorithms_that_work(tmp_path):
    algorithms = ["EdDSA", *(family + bits for family in ("RS", "PS", "ES") for bits in ("256", "384", "512"))]
    providers = {it: Provider(it) for it in algorithms}
    for purpose in ({"use": "enc"}, {"key_ops": ["encrypt"]}, {"alg": "ECDH-ES"}):
        providers[str(purpose)] = Provider()
        providers[str(purpose)].jwk |= purpose
    (tmp_path / "keys").write_text(key_set(*providers.values()))
    with cluster(tmp_path, flags=oauth_flags(tmp_path / "keys"), logins=True) as [node], ThreadPoolExecutor(8) as pool:
        statuses = pool.map(lambda it: node.send("GET", "/v1/session", login=it.token("shop")).status, providers.values())
        working = {name for name, status in zip(providers, statuses, strict=True) if status == 200}
    assert working == set(re.findall(r"\b(?:[RPEH]S\d{3}|EdDSA)\b", (ROOT / "docs/operations/security.md").read_text()))


def test_console_uses_the_token_that_a_proxy_adds(tmp_path):
    provider = Provider()
    (tmp_path / "keys").write_text(key_set(provider))
    with cluster(tmp_path, flags=oauth_flags(tmp_path / "keys"), logins=True) as [node]:
        token = provider.token("anna")
        assert [node.send("GET", "/console/has-session.json", login=login).data for login in (None, token)] == [False, True]
        assert "anna" in node.send("GET", "/v1/session", login=token).body.decode()
