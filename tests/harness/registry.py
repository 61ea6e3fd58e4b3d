"""Requests to the schema registry."""

import json
from urllib.parse import quote


def record(*fields, name="R", **more):
    """An Avro record. A field is its name, its type, and other attributes."""
    listed = [{"name": it[0], "type": it[1], **(it[2] if len(it) > 2 else {})} for it in fields]
    return {"type": "record", "name": name, "fields": listed, **more}


def body(schema, kind="AVRO", **more):
    text = schema if kind == "PROTOBUF" else json.dumps(schema)
    return {"schema": text, "schemaType": kind, **more}


def reference(name, subject=None, version=1):
    return {"name": name, "subject": subject or name, "version": version}


class Registry:
    def __init__(self, node, login=...):
        self.node, self.login = node, login

    def send(self, method, path, content=None, **query):
        response = self.node.send(method, f"/{path}", content, login=self.login, **query)
        assert response.getheader("Content-Type") == "application/vnd.schemaregistry.v1+json", response.body
        return response

    def call(self, method, path, content=None, **query):
        response = self.send(method, path, content, **query)
        assert response.status == 200, response.body
        return response.data

    def get(self, path, **query):
        return self.call("GET", path, **query)

    def error(self, method, path, content=None, **query):
        response = self.send(method, path, content, **query)
        assert response.status >= 400 and str(response.data["error_code"]).startswith(str(response.status)), response.body
        return response.data["error_code"]

    def register(self, subject, schema, kind="AVRO", **more):
        return self.call("POST", f"subjects/{quote(subject, safe='')}/versions", body(schema, kind, **more))["id"]

    def rejection(self, subject, schema, kind="AVRO", **more):
        data = self.send("POST", f"subjects/{subject}/versions", body(schema, kind, **more)).data
        return data.get("error_code"), data.get("message")

    def level(self, subject, level):
        self.call("PUT", f"config/{subject}", {"compatibility": level})

    def findings(self, subject, schema, kind="AVRO", **more):
        result = self.call("POST", f"compatibility/subjects/{subject}/versions", body(schema, kind, **more), verbose="true")
        assert result["is_compatible"] == (not result["messages"])
        return result["messages"]

    def remove(self, subject):
        self.call("DELETE", f"subjects/{subject}")
        self.call("DELETE", f"subjects/{subject}", permanent="true")

    def everything(self):
        return self.get("schemas", deleted="true")
