"""The machine's limit for a lone request: one thread receives it, writes one block past the page cache, syncs, and responds.

    python3 lone_sink.py NEW_DIRECTORY

It has the frames of limit-sink, and serves one connection at a time. A frame must fit into a block, and must be the only one in
flight. The file is filled beforehand, like the broker's journal, so that a sync writes no metadata.
"""

import itertools
import mmap
import os
import socket
import sys

BLOCK_BYTES, FILE_BYTES, LENGTH_BYTES = 4096, 32 << 20, 4


def create(directory: str) -> int:
    os.mkdir(directory)
    file = os.open(f"{directory}/blocks", os.O_WRONLY | os.O_CREAT | os.O_DIRECT, 0o600)
    os.write(file, mmap.mmap(-1, FILE_BYTES))
    os.fsync(file)
    return file


def serve(connection: socket.socket, file: int) -> None:
    # A mapping has the alignment that O_DIRECT needs.
    block = memoryview(mmap.mmap(-1, BLOCK_BYTES))
    length = block[:LENGTH_BYTES]
    for position in itertools.cycle(range(0, FILE_BYTES, BLOCK_BYTES)):
        received = 0
        while received < LENGTH_BYTES + int.from_bytes(length):
            if not (count := connection.recv_into(block[received:])):
                return
            received += count
        os.pwrite(file, block, position)
        os.fdatasync(file)
        connection.sendall(length)


def main() -> None:
    file = create(sys.argv[1])
    with socket.create_server(("127.0.0.1", 0)) as listener:
        print(f"ready sink=127.0.0.1:{listener.getsockname()[1]}", flush=True)
        while True:
            with listener.accept()[0] as connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
                serve(connection, file)


if __name__ == "__main__":
    main()
