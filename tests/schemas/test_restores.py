"""The registry of a data directory that is restored from a backup."""

import json
import shutil
import subprocess

import pytest

from tests.harness.clusters import cluster
from tests.harness.marks import slow
from tests.harness.waiting import eventually


def register(node, name):
    schema = json.dumps({"type": "record", "name": name, "fields": []})
    response = node.send("POST", f"/subjects/{name}/versions", {"schema": schema})
    assert response.status == 200, response.body
    return response.data["id"]


def is_in_segments(data, text):
    return any(text.encode() in path.read_bytes() for path in data.glob("topics/*/*.log"))


@pytest.mark.parametrize("schemas", [slow(0), 2])
def test_restores_of_one_backup_keep_the_registry_on_and_reuse_no_id(tmp_path, schemas):
    with cluster(tmp_path) as [node]:
        data, backup = node.directory / "data", tmp_path / "backup"
        ids = [register(node, f"Kept{it}") for it in range(schemas)]
        # The copy has no journal.
        eventually("the write of the schemas", lambda: all(is_in_segments(data, f"Kept{it}") for it in range(schemas)))
        backup.mkdir()
        subprocess.run(["cp", "-a", data / "raft-state", *data.glob("*.json"), data / "topics", backup], check=True)
        ids.append(register(node, "Lost"))
        for method in ["copy", "copy", "recover", "recover"]:
            node.kill()
            shutil.rmtree(data)
            if method == "copy":
                shutil.copytree(backup, data)
            else:
                node.run("cluster", "recover", "--yes", "--data-dir", data, backup)
            ids.append(register(node.start().ready(), "New"))
        assert len(set(ids)) == len(ids)
        node.kill()
        assert register(node.start().ready(), "Next") == ids[-1] + 1
