"""As much of S3 as a backup uses, in memory, with the faults that a test chooses. It checks no signature."""

import contextlib
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

# The request takes effect, and its connection is closed.
LOSE_RESPONSE = "lose the response"
IGNORE_CONDITION = "ignore the condition"
# The connection is closed after 64 KiB of the body.
CUT_RESPONSE = "cut the response"


def error(status, code, message="", headers=None):
    return status, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode(), headers or {}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        url = urlsplit(self.path)
        key = unquote(url.path)[1:].partition("/")[2]
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append((self.command, key))
        fault = self.server.check_headers(self.command, self.headers) or self.server.fault(self.command, key)
        with self.server.lock:
            response = fault if isinstance(fault, tuple) else self.perform(key, dict(parse_qsl(url.query)), body, fault)
        if fault == LOSE_RESPONSE:
            self.close_connection = True
            return
        status, content, headers = response
        self.send_response(status)
        for name, value in {"Content-Length": len(content), "ETag": '"1"', **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.close_connection |= fault == CUT_RESPONSE
        self.wfile.write(content[: 64 << 10] if fault == CUT_RESPONSE else content)

    do_GET = do_PUT = do_POST = do_DELETE = serve

    def perform(self, key, query, body, fault):
        objects = self.server.objects
        if self.command == "PUT":
            if key in objects and self.headers["If-None-Match"] == "*" and fault != IGNORE_CONDITION:
                return error(412, "PreconditionFailed")
            objects[key] = body
            return 200, b"", {}
        if self.command == "POST":
            return self.delete(re.findall("<Key>(.*?)</Key>", body.decode()))
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b"", {}
        if not key:
            return self.list(query)
        return self.read(objects[key]) if key in objects else error(404, "NoSuchKey")

    def read(self, content):
        first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
        if first >= len(content):
            return error(416, "InvalidRange")
        last = min(last, len(content) - 1)
        return 206, content[first : last + 1], {"Content-Range": f"bytes {first}-{last}/{len(content)}"}

    def list(self, query):
        prefix = query.get("prefix", "")
        # As in a versioned bucket of SeaweedFS, the list includes the key after which it should begin.
        keys = [key for key in self.server.objects if key.startswith(prefix) and key >= query.get("start-after", "")]
        if "delimiter" in query:
            folders = {key[: key.index("/", len(prefix)) + 1] for key in keys}
            items = [f"<CommonPrefixes><Prefix>{folder}</Prefix></CommonPrefixes>" for folder in folders]
        else:
            facts = "<Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified>"
            sizes = {key: len(self.server.objects[key]) for key in reversed(keys)}
            items = [f"<Contents><Key>{key}</Key>{facts.format(size)}</Contents>" for key, size in sizes.items()]
        return 200, f"<ListBucketResult>{''.join(items)}</ListBucketResult>".encode(), {}

    def delete(self, keys):
        for key in keys:
            self.server.objects.pop(key, None)
        items = "".join(f"<Deleted><Key>{key}</Key></Deleted>" for key in keys)
        return 200, f"<DeleteResult>{items}</DeleteResult>".encode(), {}

    def log_message(self, *_):
        pass


class FaultyS3(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects = {}
        self.requests = []
        self.lock = threading.Lock()
        # Returns None, an error, or one of the constants.
        self.fault = lambda method, key: None
        # Returns None or an error.
        self.check_headers = lambda method, headers: None


@contextlib.contextmanager
def faulty_s3():
    with FaultyS3() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()
