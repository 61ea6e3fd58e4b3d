"""What can be checked for macOS without a Mac. Nothing is linked or run."""

import json

from cross import MACOS, cargo, toolchain
from lib.platform_tags import platform_tags
from support import ROOT, run

# The build scripts of these crates compile C, which needs Apple's SDK. Their Rust bindings do not, so cargo gets the output of
# each script as a setting. aws-lc-sys selects its bindings by cfgs, and aws-lc-rs requires that `include` is set.
BUILD_SCRIPT_OUTPUTS = {
    "aws-lc-sys": ['rustc-cfg=["universal", "aws_lc_has_native_private_seed"]', 'include="unused"'],
    "libmimalloc-sys": ["rustc-cfg=[]"],
    "zstd-sys": ["rustc-cfg=[]"],
}


def build_script_overrides():
    metadata = run("cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", MACOS, cwd=ROOT)
    for package in json.loads(metadata)["packages"]:
        for output in BUILD_SCRIPT_OUTPUTS.get(package["name"], []):
            yield f"--config=target.{MACOS}.{package['links']}.{output}"


def test_the_program_and_its_libraries_type_check():
    cargo("check", MACOS, *build_script_overrides(), CARGO_ENCODED_RUSTFLAGS="-Dwarnings")


def test_all_syncs_use_the_standard_library():
    """`File::sync_all` and `sync_data` use F_FULLFSYNC. Other calls and flags leave the data in the cache of a Mac's drive."""
    other_syncs = r"^[^/]*(\b(fsync|fdatasync|syncfs|msync|fs::sync)\(|::f(data)?sync\b|(\bO_|Flags::)D?SYNC\b)"
    # The test tools read traces of these calls.
    sources = ["crates/*/src/*.rs", ":!crates/testing/laminarmq-testkit", ":!crates/testing/laminarmq-e2e"]
    run("git", "grep", "--untracked", "-nE", other_syncs, "--", *sources, cwd=ROOT, status=1)


def test_a_wheel_gets_the_tag_of_a_mach_o_file():
    [library] = toolchain().glob(f"lib/rustlib/{MACOS}/lib/libstd-*.dylib")
    assert platform_tags(library.read_bytes()) == ["macosx_11_0_arm64"]
