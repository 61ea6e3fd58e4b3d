"""The links between nodes, each through a relay of the drills that can hold its bytes."""

from faults import Relay


def relay_links(nodes):
    """Each node listens on another port than the one that the others know."""
    for node in nodes:
        node.flags += ["--cluster-listen", node.peer]
        node.relay = Relay(node.holders[2].getsockname()[1])
        node.peer = node.relay.address
