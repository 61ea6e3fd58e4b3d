"""Temporary credentials of a backup. Each issuer is a mock on loopback; `use_s3` removes the variables that name others."""

import contextlib
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

import pytest

from tests.harness.backups import Backup, use_s3
from tests.harness.clusters import cluster
from tests.harness.faulty_s3 import error, faulty_s3

TOKEN = "a+token/with=signs"
ROLES = "/latest/meta-data/iam/security-credentials/"


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        status, body = self.server.failure or self.respond(urlsplit(self.path))
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    do_GET = do_PUT = do_POST = serve

    def respond(self, url):
        expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 290))
        fields = {"AccessKeyId": "issued", "SecretAccessKey": "secret", "Expiration": expiry}
        if self.command == "POST":
            self.server.tokens.append(dict(parse_qsl(url.query))["WebIdentityToken"])
            xml = "".join(f"<{name}>{value}</{name}>" for name, value in (fields | {"SessionToken": "session"}).items())
            for name in ["Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"]:
                xml = f"<{name}>{xml}</{name}>"
            return 200, xml
        if (self.command, url.path) == ("PUT", "/latest/api/token"):
            return 200, TOKEN
        if url.path == ROLES:
            return 200, "role"
        if url.path not in {"/container", f"{ROLES}role"}:
            return 404, ""
        self.server.tokens.append(self.headers["Authorization"] or self.headers["X-aws-ec2-metadata-token"])
        return 200, json.dumps(fields | {"Token": "session"})

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def issuer_of(variables, tmp_path, monkeypatch):
    """Also starts a store that accepts only the issued credentials."""

    def check_headers(_, headers):
        is_issued = "Credential=issued/" in headers["Authorization"] and headers["x-amz-security-token"] == "session"
        return None if is_issued else error(403, "InvalidAccessKeyId")

    (tmp_path / "token").write_text(f"{TOKEN}\n")
    with faulty_s3() as store, ThreadingHTTPServer(("127.0.0.1", 0), Handler) as issuer:
        store.check_headers = check_headers
        issuer.tokens, issuer.failure = [], None
        use_s3(monkeypatch, store.server_port)
        monkeypatch.delenv("AWS_ACCESS_KEY_ID")
        monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
        for name, value in variables.items():
            monkeypatch.setenv(f"AWS_{name}", value.format(url=f"http://127.0.0.1:{issuer.server_port}", file=tmp_path / "token"))
        threading.Thread(target=issuer.serve_forever, args=(0.01,)).start()
        try:
            yield issuer
        finally:
            issuer.shutdown()


@pytest.fixture
def backup(tmp_path):
    return Backup(tmp_path, url="s3://bucket/prefix")


CONTAINER = {"CONTAINER_CREDENTIALS_FULL_URI": "{url}/container"}
WEB_IDENTITY = {"WEB_IDENTITY_TOKEN_FILE": "{file}", "ROLE_ARN": "arn:aws:iam::1:role/r", "ENDPOINT_URL_STS": "{url}"}


@pytest.mark.parametrize(
    ("variables", "token"),
    [
        (CONTAINER, None),
        (CONTAINER | {"CONTAINER_AUTHORIZATION_TOKEN": "other"}, "other"),
        (CONTAINER | {"CONTAINER_AUTHORIZATION_TOKEN": "other", "CONTAINER_AUTHORIZATION_TOKEN_FILE": "{file}"}, TOKEN),
        (WEB_IDENTITY, TOKEN),
        ({"METADATA_ENDPOINT": "{url}"}, TOKEN),
    ],
)
def test_each_kind_of_issuer_is_asked_once(tmp_path, monkeypatch, backup, variables, token):
    with issuer_of(variables, tmp_path, monkeypatch) as issuer:
        backup.run("backup", "check")
        assert issuer.tokens == [token]


def test_valid_credentials_outlast_their_issuer(tmp_path, monkeypatch, backup):
    with issuer_of(WEB_IDENTITY, tmp_path, monkeypatch) as issuer, cluster(tmp_path, flags=backup.flags()) as [node]:
        node.run("backup", "now")
        issuer.failure = (503, "")
        node.append(node.create("t"), [{"value": "v"}])
        node.run("backup", "now")


@pytest.mark.parametrize("failure", [(403, "<Code>AccessDenied</Code><Token>hidden</Token>"), (404, ""), (200, "hidden")])
def test_error_of_the_issuer_is_not_one_of_the_bucket(tmp_path, monkeypatch, backup, failure):
    with issuer_of(WEB_IDENTITY, tmp_path, monkeypatch) as issuer:
        issuer.failure = failure
        text = backup.run("backup", "list", status=1).stderr
        assert f"issuer 127.0.0.1:{issuer.server_port}" in text
        assert not any(word in text for word in ["bucket", "hidden", TOKEN])
