"""`schema copy` from a source with pages, a limit of the rate, and errors."""

import contextlib
import http.server
import itertools
import json
import threading
from urllib.parse import parse_qsl, urlsplit

from tests.harness.clusters import cluster
from tests.harness.registry import Registry, body
from tests.harness.schema_tables import fixed

PAGE_ITEMS = 2
BROKEN = "status 500"


@contextlib.contextmanager
def source(responses):
    """Serves these responses by their paths, and rejects each 25th request. Yields its URL."""
    requests = itertools.count()

    def respond(url):
        found = responses.get(url.path[1:])
        if next(requests) % 25 == 0:
            return 429, "slow down"
        if found is None:
            return 404, {"error_code": 40401, "message": "not found"}
        if found == BROKEN:
            return 500, {"error_code": 50001, "message": "broken"}
        offset = int(dict(parse_qsl(url.query)).get("offset", 0))
        return 200, found[offset:][:PAGE_ITEMS] if isinstance(found, list) else found

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            status, content = respond(urlsplit(self.path))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(content).encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def nine_versions():
    responses = {"subjects": list("abc")} | {f"subjects/{name}/versions": [1, 2, 3] for name in "abc"}
    for schema_id, (name, version) in enumerate(itertools.product("abc", [1, 2, 3]), 1):
        responses[f"subjects/{name}/versions/{version}"] = body(fixed(schema_id), id=schema_id, version=version)
    return responses


def test_a_copy_with_an_unknown_id_admits_no_new_schema_until_it_is_completed(tmp_path):
    responses = nine_versions() | {"subjects/a/versions/2": BROKEN}
    with source(responses) as url, cluster(tmp_path) as [node]:
        target = Registry(node)
        result = node.run("schema", "copy", "--from", url, status=1)
        assert "cannot copy version 2 of `a`" in result.stderr and "stays in the mode IMPORT" in result.stderr
        assert len(target.everything()) == 8 and target.rejection("new", "int")[0] == 42205
        responses |= nine_versions() | {"schemas/ids/9": {"maxId": 50}}
        node.run("schema", "copy", "--from", url)
        assert [schema["id"] for schema in target.everything()] == list(range(1, 10))
        assert target.register("new", "int") == 51


def test_what_cannot_be_copied_is_named_and_keeps_its_id(tmp_path):
    supported = {"compatibilityLevel": "FULL", "compatibilityGroup": "major"}
    responses = nine_versions() | {"config/b": supported | {"validateFields": True}, "mode/b": {"mode": "READONLY"}}
    responses["subjects/c/versions/3"] |= body('edition = "2023";', "PROTOBUF")
    with source(responses) as url, cluster(tmp_path) as [node]:
        errors = node.run("schema", "copy", "--from", url, status=1).stderr
        assert all(what in errors for what in ["version 3 of `c`", "validateFields of `b`", "READONLY of `b`"])
        node.kill()
        target = Registry(node.start().ready())
        assert target.get("config/b") == supported and target.register("new", "int") == 10
