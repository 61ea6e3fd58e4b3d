"""The manual and the OpenAPI document say what the API does."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.harness.clusters import cluster
from tests.harness.nodes import ADMIN
from tests.harness.programs import ROOT

# Ends the commands that follow new records.
FOLLOW_SECONDS, CURL_TIMED_OUT = 1, 28
# Generated names are those of nothing, so most requests would end at 404.
EXISTING = """
"path.topic" = "orders"
"path.queue" = "mails"
"query.queues" = "mails"
"path.group" = "billing"
[[operations]]
include-operation-id = ["deleteTopic", "deleteGroup", "deleteQueue"]
enabled = false
"""


def test_every_curl_line_of_the_manual_succeeds(tmp_path):
    lines = re.findall(r"^    (.*\bcurl .*)$", (ROOT / "docs/guides/http-api.md").read_text(), re.MULTILINE)
    assert len(lines) > 15
    with cluster(tmp_path / "open") as [plain], cluster(tmp_path / "logins", logins=True) as [secured]:
        receipt = ""
        for line in lines:
            follows, node = "event-stream" in line, secured if " -u " in line else plain
            options = f"--silent --show-error --fail-with-body --max-time {FOLLOW_SECONDS if follows else 60}"
            script = f"PASSWORD='{ADMIN[1]}' RECEIPT={receipt}; "
            script += line.replace("curl ", f"curl {options} ").replace("localhost:8080", node.http)
            result = subprocess.run(["bash", "-o", "pipefail", "-c", script], capture_output=True, text=True, errors="replace")
            assert result.returncode == (CURL_TIMED_OUT if follows else 0), (line, result.stdout, result.stderr)
            assert not follows or "\nid: " in result.stdout
            if "/receive" in line:
                receipt = json.loads(result.stdout)["jobs"][0]["receipt"]


@pytest.mark.long
@pytest.mark.parametrize(("logins", "names"), [(True, ""), (False, EXISTING)], ids=["any-names", "existing-names"])
def test_generated_requests_find_nothing(tmp_path, logins, names):
    (tmp_path / "schemathesis.toml").write_text((ROOT / "tests/administration/schemathesis.toml").read_text() + names)
    with cluster(tmp_path, logins=logins) as [node]:
        node.append(node.create("orders", 2), [{"key": it, "value": it, "headers": [{"key": "h"}]} for it in range(10)])
        node.call("POST", "groups/billing/reset", {"topic": "orders", "to": "start"})
        node.call("POST", "queues", {"name": "mails"})
        command = [Path(sys.executable).with_name("schemathesis"), "run"]
        command += [
            f"{node.url}/openapi.json",
            "--checks",
            "all",
            "--seed",
            "1",
            "--max-examples",
            "25",
            *["--auth", ":".join(ADMIN)] * logins,
        ]
        assert subprocess.run(command, cwd=tmp_path).returncode == 0
