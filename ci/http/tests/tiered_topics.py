"""A tiered topic whose records are only in the store."""

import secrets

from brokers import eventually

ENABLE = "remote.storage.enable"
RECORDS = 12


def create_evicted_topic(node, name, login_flags=()):
    """The node needs a backup."""
    node.run("topic", "create", name, "-p", "1", "-c", f"{ENABLE}=true", "-c", "local.retention=1KiB", *login_flags)
    for _ in range(RECORDS):
        record = {"value": secrets.token_hex(300_000)}
        eventually("a write", lambda record=record: node.try_append(f"topics/{name}/records", record) is not None)

    def is_evicted():
        node.run("backup", "now", *login_flags)
        [state] = node.get(f"topics/{name}")["partition_states"]
        return state["local_start_offset"] == RECORDS

    eventually("the eviction", is_evicted)
