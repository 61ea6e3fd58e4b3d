"""Builds the wheel for `pip install` and `pip wheel` (PEP 517): from the binary in LAMINARMQ_BIN, or else with cargo."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# `backend-path` cannot name a directory above the project.
sys.path.insert(0, str(ROOT / "packaging"))
from lib import wheel  # noqa: E402


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    # pip has changed the working directory, so a relative path starts at the clone.
    binary = ROOT / (os.environ.get("LAMINARMQ_BIN") or compile_binary())
    try:
        version = json.loads(subprocess.check_output([binary, "version", "--json"]))["version"]
        name, content = wheel.package(str(ROOT), version, binary.read_bytes())
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"cannot package {binary}: {error}; set LAMINARMQ_BIN to a laminarmq binary for this machine")
    Path(wheel_directory, name).write_bytes(content)
    return name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    sys.exit("laminarmq has no source distribution, because its build needs the whole repository; build a wheel")


def compile_binary() -> str:
    if not shutil.which("cargo"):
        sys.exit("cannot build laminarmq without cargo; install Rust, or set LAMINARMQ_BIN to an existing binary")
    command = ["cargo", "build", "--locked", "--release", "--package", "laminarmq-server"]
    command += ["--message-format", "json-render-diagnostics"]
    build = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE)
    if build.returncode != 0:
        sys.exit("cannot build laminarmq; the errors of cargo are above")
    messages = map(json.loads, build.stdout.splitlines())
    return next(str(message["executable"]) for message in messages if message.get("executable"))
