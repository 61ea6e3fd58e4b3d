"""Cargo for other targets, with Rust from conda-forge."""

import os
from pathlib import Path

from support import BUILD_SECONDS, ROOT, TARGET, run

# It is older than the rust-version of Cargo.toml, so these checks fail once the source needs a newer compiler.
RUST_VERSION = "1.96.0"
MACOS = "aarch64-apple-darwin"
ARM64 = "aarch64-unknown-linux-gnu"
# Cargo locks a target directory while it runs, so these builds have their own.
CROSS_TARGET = Path(os.environ.get("CROSS_TARGET_DIR") or TARGET / "cross")


def toolchain():
    packages = [f"{name}={RUST_VERSION}" for name in ["rust", f"rust-std-{MACOS}", "rust-src"]]
    return Path(run(ROOT / "ci/conda", "rust", *packages, timeout=BUILD_SECONDS).strip())


def cargo(command, target, *arguments, **variables):
    path = f"{toolchain()}/bin:{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "CARGO_TARGET_DIR": str(CROSS_TARGET), **variables}
    # For -Zbuild-std. Both targets get it, because a change would recompile the macros that they share.
    environment["RUSTC_BOOTSTRAP"] = "1"
    options = ["--locked", "--ignore-rust-version", "--keep-going", "--target", target]
    run("cargo", command, *options, *arguments, cwd=ROOT, env=environment, timeout=BUILD_SECONDS)
