"""The checks of `.ci/run`. Each script runs in a copy of the clone, with $CARGO_TARGET_DIR and $LAMINARMQ_BIN set."""

from dataclasses import replace

from .scheduler import Lane, Step
from .test_programs import IO_URING_TESTS, LIMIT_SECONDS, OTHER_TESTS, PRODUCT_TESTS

# Two computing steps overlap, because parts of each use only one core.
CAPACITY = {Lane.COMPUTES: 2, Lane.WAITS: 3}

TOOLS = """
ci/deps go javac mvn npm openssl shellcheck
ci/clients/run --install
tests/install python node
ci/ecosystem/run --classpath
"""

STRUCTURE = """
cargo fmt --all --check
cargo fmt --manifest-path fuzz/Cargo.toml --check
cargo fmt --manifest-path bench/rivals/Cargo.toml --check
ci/words --self-test
ci/words
ci/docs/length.py
ci/check-deps-direction --self-test
ci/check-deps-direction
ci/check-features
ci/check-layers --self-test
ci/check-layers
ci/check-import-cycles
if ci/check-import-cycles 1 >/dev/null; then echo "ci/check-import-cycles finds no cycle of two"; exit 1; fi
ci/mutants/run --check
ci/lint-python
python3 -B -m unittest discover --start-directory ci/tests --top-level-directory ci
"""

# Cargo locks a target directory while it runs. With one of their own, the lints do not delay the tests.
LINT_TARGET = 'export CARGO_TARGET_DIR="$CARGO_TARGET_DIR/lint"'

CLIPPY = f"""
{LINT_TARGET}
cargo clippy --workspace --all-targets --test exhaustive --features laminarmq/io_uring --locked -- -D warnings
"""

# The binary and the library have the same name, so there are two calls, with the library last.
RUSTDOC = f"""
{LINT_TARGET}
export RUSTDOCFLAGS="-D warnings"
cargo doc --workspace --bin laminarmq --no-deps --locked
cargo doc --workspace --lib --no-deps --locked
"""

TEST_PROGRAMS = f"""
before=$(cksum <"$LAMINARMQ_BIN")
{PRODUCT_TESTS} --no-run
[ "$(cksum <"$LAMINARMQ_BIN")" = "$before" ] || {{ echo "cargo test has not reused the binary of cargo run"; exit 1; }}
{OTHER_TESTS} --no-run
{IO_URING_TESTS} --no-run
"""

# "test-programs" builds it.
DISK_DRILL = '"$CARGO_TARGET_DIR/debug/disk-drill" '


def computes(name: str, script: str, *needs: str) -> Step:
    return Step(name, script, Lane.COMPUTES, needs=needs)


def waits(name: str, script: str, *needs: str, weight: int = 1) -> Step:
    return Step(name, script, Lane.WAITS, weight, ("binary", *needs))


# What detects a mistake in an ordinary change, with the binary of `cargo run`.
SHORT = [
    Step("tools", TOOLS, Lane.WAITS),
    Step("structure", STRUCTURE, Lane.WAITS),
    Step("shell", "ci/lint-shell", Lane.WAITS, needs=("tools",)),
    # The builds of ci/test. As steps of their own, they let other steps start earlier.
    computes("binary", "cargo build --locked"),
    computes("test-programs", TEST_PROGRAMS, "binary"),
    computes("clippy", CLIPPY),
    computes("rustdoc", RUSTDOC, "clippy"),
    # The longest step starts first.
    replace(waits("test", "ci/test --short", "tools", "test-programs", weight=2), limit_seconds=LIMIT_SECONDS),
    waits("drills", "ci/drills/run", "tools", weight=2),
    waits("clients", "ci/clients/run", "tools"),
    waits("security", "ci/security/run clients", "tools", "clients"),
    waits("tasks", "ci/tasks/run", "tools"),
    computes("javascript", "ci/lint-javascript", "tools"),
    waits("docs", "ci/docs/check.py", "tools"),
    waits("walkthroughs", "ci/docs/walkthroughs.py", "tools"),
    waits("examples", 'RUST_EXAMPLES_DIR="$CARGO_TARGET_DIR/debug/examples" ci/docs/examples.py', "tools", "test-programs"),
    # Each kind of fault once.
    waits("chaos", "ci/chaos/run 13", "tools", "test-programs"),
    waits("disk-drill", DISK_DRILL + "short", "test-programs"),
]
