"""Links that can be cut, and disks that can be filled."""
# mypy: ignore-errors
import contextlib
import os
import socket
import subprocess
import threading
import time

import common

# The position of the sender's id in the first frame of a connection between nodes (docs/formats/peer-frames.md).
SENDER = slice(23, 27)


class Relay:
    """Forwards the connections to one node. Those from the nodes in `cut` stay open, and carry nothing."""

    def __init__(self, port):
        self.port, self.cut = port, set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    def serve(self, near):
        with contextlib.suppress(OSError), near, socket.create_connection(("127.0.0.1", self.port)) as far:
            sender = int.from_bytes(near.recv(SENDER.stop, socket.MSG_PEEK)[SENDER], "little")
            back = threading.Thread(target=self.forward, args=[sender, far, near], daemon=True)
            back.start()
            self.forward(sender, near, far)
            back.join()

    def forward(self, sender, source, sink):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                while sender in self.cut:
                    time.sleep(0.05)
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class SmallDisk:
    """A tmpfs in a mount namespace of its own, which ends with the drill."""

    def __init__(self, mount_point: str, mebibytes: int = 256) -> None:
        os.mkdir(mount_point)
        user = ["--map-root-user"] if os.getuid() else []
        holder = subprocess.Popen(["unshare", *user, "--mount", "sh", "-c", 'mount -t tmpfs -o size="$1" tmpfs "$0" && echo && exec cat',
                                   mount_point, f"{mebibytes}m"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        common.Node.started.append(holder)
        if not holder.stdout.readline():
            raise common.Failed("cannot mount a small file system; this needs root or user namespaces")
        self.path = f"/proc/{holder.pid}/root{mount_point}"

    def fill(self):
        with contextlib.suppress(OSError), open(f"{self.path}/ballast", "wb", buffering=0) as ballast:
            while True:
                ballast.write(bytes(1 << 20))

    def free(self):
        os.remove(f"{self.path}/ballast")
