"""The adapter's side of the protocol with check.py: one JSON object per line in each direction.

request   {"call": NAME, "args": {...}}
response  {"ok": RESULT} or {"error": TEXT}

Bytes are encoded as latin-1 text, null as null. An adapter is an object with one method per call; a missing method
means that the client does not support the call.

With CLIENT_LOGIN, a JSON object with "user", "password" and "ca", an adapter logs in with SASL_SSL and SCRAM-SHA-512.
"""
import json
import os
import ssl
import sys
import traceback

LOGIN = json.loads(os.environ.get("CLIENT_LOGIN", "null"))


def python_login() -> dict:
    """The arguments of kafka-python and aiokafka."""
    if not LOGIN:
        return {}
    context = ssl.create_default_context(cafile=LOGIN["ca"])
    return {"security_protocol": "SASL_SSL", "ssl_context": context, "sasl_mechanism": "SCRAM-SHA-512",
            "sasl_plain_username": LOGIN["user"], "sasl_plain_password": LOGIN["password"]}


def text(value):
    return None if value is None else bytes(value).decode("latin-1")


def raw(value):
    return None if value is None else value.encode("latin-1")


def serve(adapter):
    """Process calls until the end of the input."""
    out = sys.stdout
    sys.stdout = sys.stderr  # output of the client library must not mix with responses
    for line in sys.stdin:
        request = json.loads(line)
        try:
            method = getattr(adapter, request["call"], None)
            if method is None:
                response = {"missing": request["call"]}
            else:
                response = {"ok": method(**request["args"])}
        except Exception as error:  # any exception of the client is returned as an error
            traceback.print_exc()
            response = {"error": f"{type(error).__name__}: {error}"}
        out.write(json.dumps(response) + "\n")
        out.flush()
    getattr(adapter, "close", lambda: None)()
