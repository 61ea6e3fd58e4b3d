"""A development build for Linux on arm64, linked statically as the packages are, under qemu-user."""

import pytest
from cross import ARM64, CROSS_TARGET, cargo
from lib.platform_tags import platform_tags
from support import BINARY, assert_first_record, run, serving

QEMU = "qemu-aarch64"


@pytest.fixture(scope="module")
def program():
    cargo(
        "build",
        ARM64,
        # From source, so that the check needs no package of the standard library for this target and version.
        "-Zbuild-std",
        f'--config=target.{ARM64}.linker="aarch64-linux-gnu-gcc"',
        CARGO_ENCODED_RUSTFLAGS="-Ctarget-feature=+crt-static",
    )
    return CROSS_TARGET / ARM64 / "debug/laminarmq"


def test_it_serves_a_record(program):
    with serving(QEMU, program, "serve", "--temp") as address:
        assert_first_record(address, QEMU, program)


def test_its_checksums_are_those_of_kcat_and_of_a_native_broker(program, tmp_path):
    """Each processor has its own code for them, for short and for long input."""
    records = "".join("x" * length + "\n" for length in [1, 100, 100_000])
    serve = ["serve", "--data-dir", tmp_path, "--listen", "127.0.0.1:0", "--http", "off"]
    consume = ["kcat", "-C", "-t", "sizes", "-e", "-X", "check.crcs=true", "-b"]
    with serving(QEMU, program, *serve) as address:
        run("kcat", "-P", "-t", "sizes", "-p", "0", "-X", "batch.num.messages=1", "-m", "60", "-b", address, input=records)
        assert run(*consume, address) == records
    with serving(BINARY, *serve) as address:
        assert run(*consume, address) == records


def test_its_wheel_is_for_every_linux_on_arm64(program):
    assert platform_tags(program.read_bytes()) == ["manylinux_2_17_aarch64", "musllinux_1_1_aarch64"]
