"""The Python wheel: the binary as a command, and the package in packaging/python. Its bytes depend only on its contents."""

import base64
import hashlib
import io
import stat
import time
import zipfile
from pathlib import Path

from .archive import File
from .platform_tags import platform_tags

METADATA = """\
Metadata-Version: 2.4
Name: laminarmq
Version: {version}
Summary: A message queue that speaks the Kafka protocol, with a temporary broker for tests
License-Expression: MIT OR Apache-2.0
License-File: LICENSE-APACHE
License-File: LICENSE-MIT
Classifier: Framework :: Pytest
Requires-Python: >=3.15
"""
WHEEL = "Wheel-Version: 1.0\nGenerator: laminarmq\nRoot-Is-Purelib: false\n"
ENTRY_POINTS = "[pytest11]\nlaminarmq = laminarmq.pytest_plugin\n"
# 1980-01-01, the earliest time that a ZIP file can store.
ZIP_EPOCH = 315_532_800


def package(root: str, version: str, binary: bytes, timestamp: int = ZIP_EPOCH, compression: int = 6) -> tuple[str, bytes]:
    """Returns the file name and the content."""
    # Cargo's 1.0.0-rc.1 is Python's 1.0.0rc1.
    release, _, prerelease = version.partition("-")
    version = release + prerelease.replace(".", "")
    platforms = platform_tags(binary)
    tags = "".join(f"Tag: py3-none-{platform}\n" for platform in platforms)
    info = f"laminarmq-{version}.dist-info"
    modules = sorted(Path(root, "packaging/python/laminarmq").glob("*.py"))
    files = [
        *[File(f"laminarmq/{module.name}", module.read_bytes()) for module in modules],
        File("laminarmq/py.typed", b""),
        File(f"laminarmq-{version}.data/scripts/laminarmq", binary, 0o755),
        *[File(f"{info}/licenses/{name}", Path(root, name).read_bytes()) for name in ["LICENSE-APACHE", "LICENSE-MIT"]],
        File(f"{info}/METADATA", METADATA.format(version=version).encode()),
        File(f"{info}/WHEEL", (WHEEL + tags).encode()),
        File(f"{info}/entry_points.txt", ENTRY_POINTS.encode()),
    ]
    files.append(record(f"{info}/RECORD", files))
    return f"laminarmq-{version}-py3-none-{'.'.join(platforms)}.whl", zipped(files, timestamp, compression)


def record(path: str, files: list[File]) -> File:
    lines = []
    for file in files:
        digest = base64.urlsafe_b64encode(hashlib.sha256(file.content).digest()).decode().rstrip("=")
        lines.append(f"{file.path},sha256={digest},{len(file.content)}\n")
    return File(path, "".join([*lines, f"{path},,\n"]).encode())


def zipped(files: list[File], timestamp: int, compression: int) -> bytes:
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        for file in files:
            entry = zipfile.ZipInfo(file.path, time.gmtime(max(timestamp, ZIP_EPOCH))[:6])
            entry.external_attr = (stat.S_IFREG | file.mode) << 16
            archive.writestr(entry, file.content, zipfile.ZIP_DEFLATED, compression)
    return data.getvalue()
