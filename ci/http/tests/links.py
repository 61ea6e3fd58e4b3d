"""The links between nodes, each through a proxy that can hold its bytes."""

import contextlib
import socket
import subprocess
import threading
import time

from brokers import reserved_port


class Links:
    """`broken` has pairs of a node that opens connections and a node that accepts them."""

    def __init__(self):
        self.nodes, self.listeners, self.broken = [], [], set()

    def prepare(self, nodes):
        """Each node listens on another port than the one that the others know."""
        self.nodes = nodes
        for node in nodes:
            hidden = reserved_port()
            node.holders.append(hidden)
            node.flags += ["--cluster-listen", f"127.0.0.1:{hidden.getsockname()[1]}"]
            listener = socket.create_server(node.holders[2].getsockname())
            self.listeners.append(listener)
            threading.Thread(target=self.accept, args=(listener, node, hidden.getsockname()), daemon=True).start()

    def close(self):
        self.broken = set()
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()

    def accept(self, listener, node, address):
        with contextlib.suppress(OSError):
            while True:
                near, (_, port) = listener.accept()
                try:
                    far = socket.create_connection(address)
                except OSError:
                    near.close()
                    continue
                ends = (self.owner(port), node)
                for pair in [(near, far), (far, near)]:
                    threading.Thread(target=self.carry, args=(*pair, ends), daemon=True).start()

    def owner(self, port):
        sockets = subprocess.run(["ss", "-Htnp", f"sport = :{port}"], capture_output=True, text=True, check=True).stdout
        return next((node for node in self.nodes if node.process and f"pid={node.process.pid}," in sockets), None)

    def carry(self, source, sink, ends):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := source.recv(1 << 16):
                while ends in self.broken:
                    time.sleep(0.05)
                sink.sendall(chunk)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
        source.close()
