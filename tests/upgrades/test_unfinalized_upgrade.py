"""What the command line does with a cluster that has not finalized the level of the previous release."""

import json
from pathlib import Path

from tests.harness.clusters import cluster, healthy
from tests.harness.releases import PREVIOUS_LEVEL
from tests.harness.waiting import eventually


def test_commands_name_the_step_until_the_upgrade_is_finalized(tmp_path: Path, old_binary: str) -> None:
    # A single node would begin at its highest level.
    flags = ["--finalize-upgrade-delay", "none"]
    with (
        cluster(tmp_path / "old", 2, flags, binary=old_binary, is_awaited=False) as nodes,
        cluster(tmp_path / "new") as [target],
    ):
        old = nodes[0]
        eventually("a topic", lambda: old.run("topic", "create", "orders", "--if-not-exists", status=None).returncode == 0)
        old.run("produce", "orders", input="one\n")
        assert json.loads(old.run("cluster", "info", "--json").stdout)["feature_level"] == PREVIOUS_LEVEL - 1
        (tmp_path / "cluster.toml").write_text("[topics.declared]")
        creations = [("apply", tmp_path / "cluster.toml"), ("topic", "copy", "orders", "copied")]
        for command in [("cluster", "health"), ("queue", "list"), ("mirror", "run", "--to-brokers", target.kafka), *creations]:
            assert "`laminarmq cluster finalize-upgrade`" in old.run(*command, status=1).stderr

        old.run("topic", "copy", "orders", "orders", "--to-brokers", target.kafka)
        assert target.run("consume", "orders", "-o", "start", "-e").stdout == "one\n"

        eventually("the level", lambda: old.run("cluster", "finalize-upgrade", status=None).returncode == 0)
        healthy(nodes)
        old.run("queue", "list")
