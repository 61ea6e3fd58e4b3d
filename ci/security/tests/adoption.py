"""A running cluster becomes secure node by node under load, as in docs/operations/security.md, without a lost record."""

import socket
import struct

import common
import secured
import traffic
from secured import Login, want, write


class Cluster:
    def __init__(self, directory, first_binary):
        self.nodes = common.cluster(directory, binary=first_binary)
        self.founding = [list(node.arguments) for node in self.nodes]
        self.plain = [node.address for node in self.nodes]
        self.secure = [f"127.0.0.1:{port}" for port in common.free_ports(3)]
        self.node_ports = [int(member.rpartition(":")[2]) for member in self.founding[0][1].split(",")]
        self.writers = []

    def restart_each(self, flags, listen, health_at):
        """`listen` returns the value of --listen from the plain and the secure address of a node."""
        for number, node in enumerate(self.nodes):
            node.stop()
            node.binary, node.arguments = common.BINARY, self.founding[number] + flags
            node.address = listen(self.plain[number], self.secure[number])
            self.more()
            node.start()
            common.eventually("a healthy cluster", lambda at=health_at[number]: common.succeeds(at, "cluster", "health"))
            self.more()

    def more(self):
        for writer in self.writers:
            writer.more()


def describes_cluster(port):
    """Whether the port for nodes responds to a stranger's request."""
    request = b'LMQC"Describe"'
    with socket.create_connection(("127.0.0.1", port), timeout=30) as stranger:
        stranger.sendall(struct.pack(">I", len(request)) + request)
        try:
            return b"cluster_id" in stranger.makefile("rb").read()
        except ConnectionResetError:
            return False


def main(directory, old=None):
    cluster = Cluster(directory, old or common.BINARY)
    plain, secure = ",".join(cluster.plain), ",".join(cluster.secure)
    common.start_all(cluster.nodes)
    for topic in ("before", "after"):
        common.run(plain, "topic", "create", topic, "-p", str(traffic.PARTITIONS), "-r", "3")
    before = traffic.Writer({"bootstrap.servers": plain}, "before", patient=True)
    cluster.writers = [before]
    if old:
        cluster.restart_each([], lambda plain, _: plain, cluster.plain)
    common.eventually("the finalized level", lambda: common.succeeds(plain, "cluster", "finalize-upgrade"))
    # A node describes its cluster only once it has the registry of the nodes.
    common.eventually("open ports for nodes", lambda: all(map(describes_cluster, cluster.node_ports)))

    token = write(directory / "token", secured.output_of(plain, "cluster", "token"))
    flags = ["--secure", "--security", "old=plaintext", "--acl-mode", "log", "--join-token-file", str(token)]
    cluster.restart_each(flags, lambda plain, secure: f"old://{plain},secure://{secure}", cluster.plain)
    common.eventually("closed ports for nodes", lambda: not any(map(describes_cluster, cluster.node_ports)))
    audit = "".join(path.read_text() for path in directory.glob("node-*/security/audit.log"))
    want("User:ANONYMOUS" in audit and "before" in audit, "the audit log does not name the client without a login")

    first = cluster.secure[0]
    secured.allow(first, "shop", "--produce", "--consume", "--topic", "before", "--topic", "after", "--group", "unused")
    login = Login("shop", secured.set_password(first, "shop", directory), secured.ca_of(cluster.nodes[0]))
    config = {"bootstrap.servers": secure, **login.librdkafka()}
    after = traffic.Writer(config, "after", patient=True)
    after.more()
    before.stop()
    cluster.writers = [after]
    cluster.restart_each(["--secure"], lambda _, secure: f"secure://{secure}", cluster.secure)
    after.stop()
    written = before.check(config) + after.check(config)
    want(not any(map(describes_cluster, cluster.node_ports)), "a restart has opened a port for nodes")
    for node in cluster.nodes:
        node.stop()
    return f"{'upgraded and ' if old else ''}secured node by node, with {written} writes"
