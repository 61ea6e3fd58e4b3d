"""A node of the previous release that tries to join a finalized cluster."""

from tests.harness.clusters import cluster
from tests.harness.nodes import Node, supervised


def test_a_rejected_node_does_not_become_a_member(tmp_path, old_binary):
    def listen_for_nodes(nodes):
        nodes[0].flags += ["--cluster-listen", nodes[0].peer]

    with cluster(tmp_path, prepare=listen_for_nodes) as [first]:
        second = Node(tmp_path / "2", ["--join", first.peer], old_binary)
        with supervised(second):
            assert second.start("--cluster-listen", second.peer).process.wait(60) != 0
        assert "joining" not in first.run("cluster", "info").stdout
        assert "upgrade it" in second.log()
