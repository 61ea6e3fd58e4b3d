"""Small and full file systems."""

import contextlib
import os
import re
import subprocess
from pathlib import Path


@contextlib.contextmanager
def small_disk(directory, options="size=16m"):
    directory.mkdir(exist_ok=True)
    mount = f'mount -t tmpfs -o {options} tmpfs "$0" && echo mounted && exec cat'
    command = ["unshare", *(["--map-root-user"] if os.getuid() else []), "--mount", "sh", "-c", mount, directory]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"mounted\n", "a small file system needs root or user namespaces"
        yield Path(f"/proc/{holder.pid}/root{directory}")


def beneath_small_disk(path):
    """The same path in the directory that `small_disk` covers, which only that disk's namespace does not see."""
    return Path(re.sub(r"^/proc/\d+/root/", "/", str(path)))


@contextlib.contextmanager
def mounted(image, directory):
    directory.mkdir(exist_ok=True)
    subprocess.run(["mount", "-o", "loop", image, directory], check=True)
    try:
        yield directory
    finally:
        subprocess.run(["umount", directory], check=True)


def fill(disk):
    """Returns the file that takes the rest of a small disk."""
    with contextlib.suppress(OSError):
        (disk / "filler").write_bytes(bytes(16 << 20))
    return disk / "filler"


def fill_blocks(disk: Path) -> None:
    """Takes all free blocks, including those that the file system frees only with its next commit."""
    with open(disk / "filler", "ab", buffering=0) as file:
        for size in [8 << 20, 64 << 10, 4096, 4096]:
            with contextlib.suppress(OSError):
                while True:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
            subprocess.run(["sync", "--file-system", disk], check=True)


def make_image(image, system, size=64 << 20):
    with open(image, "wb") as file:
        file.truncate(size)
    # Without these variables, mkfs.xfs makes no file system below 300 MB.
    variables = {**os.environ, "TEST_DIR": "1", "TEST_DEV": "1", "QA_CHECK_FS": "1"}
    subprocess.run([f"mkfs.{system}", "-q", image], check=True, env=variables)
