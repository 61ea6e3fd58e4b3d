"""The checks of the project. Each script runs in the root of the clone, with $CARGO_TARGET_DIR and $LAMINARMQ_BIN set."""

from .scheduler import Lane, Step

# Two computing steps overlap, because parts of each use only one core.
CAPACITY = {Lane.COMPUTES: 2, Lane.WAITS: 3}

STRUCTURE = """
cargo fmt --all --check
cargo fmt --manifest-path fuzz/Cargo.toml --check
ci/words --self-test
ci/words
ci/check-deps-direction --self-test
ci/check-deps-direction
ci/check-layers --self-test
ci/check-layers
ci/check-import-cycles
if ci/check-import-cycles 1 >/dev/null; then echo "ci/check-import-cycles finds no cycle of two"; exit 1; fi
ci/mutants/run --check
ci/lint-python
"""

# The binary and the library have the same name, so there are two calls, with the library last.
RUSTDOC = """
export RUSTDOCFLAGS="-D warnings"
cargo doc --workspace --bin laminarmq --no-deps --locked
cargo doc --workspace --lib --no-deps --locked
"""

# The same inputs each time, so that only a change of the code can make it fail. They are few, so a fast build matters more
# than fast code.
FUZZ = """
export FUZZ_TARGET_DIR="$CARGO_TARGET_DIR/fuzz" CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_DEBUG=0
fuzz/run --same 60000
"""

# The long forms that mostly wait. The others are limited by the processor, and run only with `LAMINARMQ_LONG=1 ci/test`.
LONG_TESTS = "LAMINARMQ_LONG=1 ci/test --workspace --test it -- --test-threads 3 group_stress:: idempotent:: cluster_chaos::"

GROUP_STRESS = """
KAFKA_CLASSPATH=$(ci/ecosystem/run --classpath) ci/test --workspace --test it -- --ignored --test-threads 1 group_stress::
"""

FROM_BAB95BA = """
old=$(ci/drills/build-release bab95ba)
OLD_BIN=$old FINALIZE_OLD=1 ci/drills/run upgrade journal
OLD_BIN=$old ci/security/run adoption
"""

# "test-programs" builds it.
DISK_DRILL = '"$CARGO_TARGET_DIR/debug/disk-drill" '


def simulator(first_seed: int, seeds: int, nodes: int) -> str:
    """Other seeds than those of the tests."""
    run = '"$CARGO_TARGET_DIR/e2e/laminarmq-sim"'
    return f"""
{run} --scenario single --seed {first_seed} --seeds {seeds // 20}
{run} --scenario trio --seed {first_seed} --seeds {seeds} --require-all
{run} --scenario trio --seed {first_seed} --seeds {seeds // 6} --compaction
{run} --scenario nodes --seed {first_seed} --seeds {seeds} --require-all
{run} --scenario membership --seed {first_seed} --seeds {seeds} --require-all
{run} --scenario corruption --seed {first_seed} --seeds {seeds // 12} --compaction
{run} --scenario disks --seed {first_seed} --seeds {seeds // 2}
{run} --scenario journal --seed {first_seed} --seeds {seeds // 2} --require-all
{run} --scenario transactions --seed {first_seed} --seeds {seeds // 2} --require-all
{run} --scenario groups --seed {first_seed} --seeds {seeds // 4} --require-all
{run} --scale {nodes}
"""


def computes(name: str, script: str, *needs: str) -> Step:
    return Step(name, script, Lane.COMPUTES, needs=needs)


def waits(name: str, script: str, *needs: str, weight: int = 1) -> Step:
    return Step(name, script, Lane.WAITS, weight, ("binary", *needs))


# What detects a mistake in an ordinary change.
SHORT = [
    Step("tools", "ci/deps go javac mvn npm openssl; ci/clients/run --install; ci/ecosystem/run --classpath", Lane.WAITS),
    Step("structure", STRUCTURE, Lane.WAITS),
    # "binary" and "test-programs" are the builds of ci/test. As steps of their own, they let other steps start earlier.
    computes("binary", "cargo build --locked --profile e2e -p laminarmq-server -p laminarmq-sim --bins"),
    computes("clippy", "cargo clippy --workspace --all-targets --locked -- -D warnings"),
    computes("rustdoc", RUSTDOC),
    computes("test-programs", "cargo test --locked --workspace --no-run"),
    waits("drills", "ci/drills/run", "tools", weight=2),
    waits("clients", "ci/clients/run", "tools"),
    waits("security", "ci/security/run clients", "tools", "clients"),
    waits("tasks", "ci/tasks/run", "tools"),
    waits("http", "ci/http/run", "tools"),
    waits("docs", "ci/docs/check.py", "tools"),
    waits("examples", 'RUST_EXAMPLES_DIR="$CARGO_TARGET_DIR/debug/examples" ci/docs/examples.py', "tools", "test-programs"),
    waits("test", "ci/test", "tools", "test-programs", weight=2),
    # Each kind of fault once.
    waits("chaos", "ci/chaos/run 13", "tools", "test-programs"),
    waits("disk-drill", DISK_DRILL + "short", "test-programs"),
    # Starts last, to use the processor time that the tests leave.
    computes("simulator", simulator(first_seed=1000, seeds=60, nodes=10), "binary", "test-programs"),
]

LONG = [
    computes("release-090c0b5", "ci/drills/build-release 090c0b5"),
    computes("release-bab95ba", "ci/drills/build-release bab95ba"),
    waits("ecosystem", "ci/ecosystem/run", "tools"),
    waits("exactly-once", "ci/ecosystem/run exactly-once", "tools", "ecosystem", weight=2),
    waits("group-stress", GROUP_STRESS, "tools", "ecosystem", weight=2),
    waits("security-long", "ci/security/run flood rotation adoption kafka applications", "tools", "ecosystem", weight=2),
    waits("test-long", LONG_TESTS, "tools", "test-programs"),
    waits("disk-drill-long", DISK_DRILL + "all", "tools", "test-programs"),
    waits("packages", "packaging/check", "tools"),
    waits("http-long", "ci/http/run --long", "tools", "http", weight=2),
    # The benchmark scripts still run, and read back what they wrote. Their figures are not checked.
    waits(
        "bench-scripts",
        "bench/peers --systems laminarmq --rounds 1 --seconds 0.1 1000-connections-os tail-sync replicated-small-sync"
        " defaults-java-consume-r1; bench/http --rounds 1 --seconds 1 --readers 50; bench/schemas --rounds 1 --schemas 100",
    ),
    waits(
        "upgrade-090c0b5",
        "old=$(ci/drills/build-release 090c0b5); OLD_BIN=$old ci/drills/run upgrade",
        "tools",
        "release-090c0b5",
    ),
    waits("upgrade-bab95ba", FROM_BAB95BA, "tools", "release-bab95ba"),
    # Their tests have deadlines, and must run with the binaries of the mutants.
    waits("mutants", "env -u LAMINARMQ_BIN ci/mutants/run", "tools", "test-programs", weight=2),
    computes("fuzz", FUZZ),
    computes("simulator-syncs", '"$CARGO_TARGET_DIR/e2e/laminarmq-sim" --scenario journal-syncs --seed 2000 --seeds 3', "binary"),
    computes("simulator-long", simulator(first_seed=2000, seeds=200, nodes=100), "binary"),
]
