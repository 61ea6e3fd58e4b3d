"""Files for `laminarmq apply`."""

import json
import tomllib

ORDER = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}
PASSWORD = "a password that no output has"


def write(directory, text, name="cluster.toml"):
    path = directory / name
    path.write_bytes(text if isinstance(text, bytes) else text.encode())
    return path


def toml(sections):
    """Takes the tables of each section by their names, or as a list."""
    lines = []
    for section, tables in sections.items():
        is_named = isinstance(tables, dict)
        for table in tables:
            lines.append(f"[{section}.{json.dumps(table)}]" if is_named else f"[[{section}]]")
            keys = tables[table] if is_named else table
            lines += [f"{json.dumps(key)} = {json.dumps(value)}" for key, value in keys.items()]
    return "\n".join(lines) + "\n"


def apply(node, *words, status=0):
    """Returns the plan."""
    return json.loads(node.run("apply", "--json", *words, status=status).stdout)


def titles(plan):
    return [f"{change['action']} {change['kind']} {change['name']}" for change in plan["changes"]]


def export(node, *words):
    return tomllib.loads(node.run("cluster", "export", *words).stdout)
