"""Starts clusters of real brokers, and waits for their state."""

import contextlib
import re

from tests.harness.disks import small_disk
from tests.harness.nodes import ADMIN, Node, supervised
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually


@contextlib.contextmanager
def cluster(
    directory, size=1, flags=(), logins=False, binary=BINARY, certificate=None, prepare=None, disks=(), is_awaited=True, tls=False
):
    """Yields ready nodes. Unless `is_awaited` is false, the cluster is healthy too.

    `logins` are with passwords, and `tls` adds the cluster's own certificates to them. If the flags ask for certificates
    instead, `certificate` is that of a super user.
    `disks` has the options of `small_disk`, or None, for each of the first nodes. Its directory is then such a file system.
    `prepare` gets the nodes before they start.
    """
    nodes = [Node(directory / str(number), flags, binary) for number in range(1, size + 1)]
    with contextlib.ExitStack() as stack:
        for node, options in zip(nodes, disks, strict=False):
            if options:
                node.directory = stack.enter_context(small_disk(node.directory, options))
        if prepare:
            prepare(nodes)
        stack.enter_context(supervised(*nodes))
        members = ",".join(f"{number}@{node.peer}" for number, node in enumerate(nodes, 1))
        for number, node in enumerate(nodes, 1):
            node.login = ADMIN if logins else certificate
            if logins:
                node.flags += ["--secure"] if tls else ["--security", "sasl_plaintext"]
                node.flags += ["--admin-password-file", directory / "password"]
            if tls:
                node.url, node.ca = f"https://{node.http}", node.directory / "data/security/ca.pem"
            if size > 1:
                node.flags += ["--cluster", members, "--node-id", str(number)]
            if size > 1 and node.login:
                node.flags += ["--cluster-secret-file", directory / "secret"]
        if logins:
            (directory / "password").write_text(ADMIN[1])
        if size > 1 and nodes[0].login:
            (directory / "secret").write_text("the nodes of this test share this secret")
        for node in nodes:
            node.start()
        for node in nodes:
            node.ready()
        if is_awaited:
            healthy(nodes)
        yield nodes


def healthy(nodes):
    def is_healthy(node):
        response = node.send("GET", "/v1/cluster")
        return response.status == 200 and response.data["healthy"] and response.data["nodes"] == len(nodes)

    eventually("a healthy cluster", lambda: all(map(is_healthy, nodes)))


def confirm_new(nodes):
    """Makes a new cluster healthy whose backup has the points of another one."""
    nodes[0].run("cluster", "confirm-new")
    healthy(nodes)


def metadata_leader(nodes, *login):
    """Returns its id."""
    quorum = nodes[0].run("kafka-metadata-quorum", *login, "describe", "--status").stdout
    return int(re.search(r"LeaderId:\s*(\d)", quorum)[1])


def known_to_all(nodes, topic):
    for node in nodes:
        eventually("the topic", lambda node=node: node.send("GET", f"/v1/topics/{topic}").status == 200)
