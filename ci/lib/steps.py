"""The checks of the project. Each script runs in a copy of the clone, with $CARGO_TARGET_DIR and $LAMINARMQ_BIN set."""

from dataclasses import replace

from .scheduler import Lane, Step
from .test_programs import (
    EXHAUSTIVE_LOG_TESTS,
    IO_URING_TESTS,
    LIMIT_SECONDS,
    OTHER_PACKAGES,
    OTHER_TESTS,
    PRODUCT_TESTS,
    SEEDED_LOG_TESTS,
    SIMULATOR_TESTS,
    STRESS_TESTS,
)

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

# The same inputs each time, so that only a change of the code can make it fail. They are few, so a fast build matters more
# than fast code.
FUZZ = """
export FUZZ_TARGET_DIR="$CARGO_TARGET_DIR/fuzz" CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_DEBUG=0
fuzz/run --same 60000 || {
    cp -r fuzz/target/failures "$FUZZ_TARGET_DIR" && echo "the failing inputs are kept in $FUZZ_TARGET_DIR/failures"
    exit 1
}
"""

TEST_PROGRAMS = f"""
before=$(cksum <"$LAMINARMQ_BIN")
{PRODUCT_TESTS} --no-run
[ "$(cksum <"$LAMINARMQ_BIN")" = "$before" ] || {{ echo "cargo test has not reused the binary of cargo run"; exit 1; }}
{OTHER_TESTS} --no-run
{IO_URING_TESTS} --no-run
"""

# The long forms that mostly wait. The others are limited by the processor, and run only with `LAMINARMQ_LONG=1 ci/test`.
LONG_TESTS = f"""
LAMINARMQ_LONG=1 ci/test {OTHER_PACKAGES} --test it -- --test-threads 3 group_stress:: idempotent:: cluster_chaos::
LAMINARMQ_LONG=1 ci/test --test it -- invalid_start_options fault_environment_without_faults an_index_that_is_lost
"""

GROUP_STRESS = f"""
KAFKA_CLASSPATH=$(ci/ecosystem/run --classpath) ci/test {OTHER_PACKAGES} --test it -- --ignored --test-threads 1 group_stress::
"""

FROM_9B54AEE8 = """
LAMINARMQ_LONG=1 ci/test --test it releases::
old=$(ci/drills/build-release)
OLD_BIN=$old ci/drills/run upgrade journal
OLD_BIN=$old ci/security/run adoption
OLD_BIN=$old tests/run -k "upgrade or earlier_release or across_releases"
OLD_BIN=$old ci/chaos/whole-system --kind newcomer
"""

# The tests of SHORT that start the binary.
WITH_RELEASE_BINARY = f"""
ci/test --test it
ci/test {OTHER_PACKAGES}
tests/run
ci/clients/run
ci/drills/run
"""

SIMULATOR = '"$CARGO_TARGET_DIR/sim/laminarmq-sim"'

# "test-programs" builds it.
DISK_DRILL = '"$CARGO_TARGET_DIR/debug/disk-drill" '


def simulator(first_seed: int, seeds: int, nodes: int) -> str:
    """Other seeds than those of the tests."""
    run = SIMULATOR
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
{run} --scenario restores --seed {first_seed} --seeds {seeds // 2} --require-all
{run} --scenario groups --seed {first_seed} --seeds {seeds // 4} --require-all
{run} --scenario queues --seed {first_seed} --seeds {seeds} --require-all
{run} --scenario schedules --seed {first_seed} --seeds {seeds * 3 // 2} --require-all
{run} --scenario rate --seed {first_seed} --seeds {seeds // 10} --require-all
{run} --scenario withdrawals --seed {first_seed} --seeds {seeds // 2} --require-all
{run} --scenario full-disks --seed {first_seed} --seeds {seeds // 2} --require-all
{run} --scenario mirrors --seed {first_seed} --seeds {seeds // 2} --require-all
{run} --scenario backups --seed {first_seed} --seeds {seeds // 2} --require-all
{run} --scenario tiers --seed {first_seed} --seeds {seeds // 2} --require-all
{run} --scale {nodes}
"""


def computes(name: str, script: str, *needs: str) -> Step:
    return Step(name, script, Lane.COMPUTES, needs=needs)


def waits(name: str, script: str, *needs: str, weight: int = 1) -> Step:
    return Step(name, script, Lane.WAITS, weight, ("binary", *needs))


def for_hours(step: Step) -> Step:
    """A step that may take more than the usual hour on two cores."""
    return replace(step, limit_seconds=LIMIT_SECONDS)


def with_release(step: Step) -> Step:
    """A step that needs the binary gets that of the release profile."""
    if "binary" not in step.needs:
        return step
    script = f'export LAMINARMQ_BIN="$CARGO_TARGET_DIR/release/laminarmq"\n{step.script}'
    return replace(step, script=script, needs=(*step.needs, "release-binary"))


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
    for_hours(waits("test", "ci/test --short", "tools", "test-programs", weight=2)),
    waits("drills", "ci/drills/run", "tools", weight=2),
    waits("clients", "ci/clients/run", "tools"),
    waits("security", "ci/security/run clients", "tools", "clients"),
    waits("tasks", "ci/tasks/run", "tools"),
    computes("console", "ci/lint-javascript", "tools"),
    waits("docs", "ci/docs/check.py", "tools"),
    waits("walkthroughs", "ci/docs/walkthroughs.py", "tools"),
    waits("examples", 'RUST_EXAMPLES_DIR="$CARGO_TARGET_DIR/debug/examples" ci/docs/examples.py', "tools", "test-programs"),
    # Each kind of fault once.
    waits("chaos", "ci/chaos/run 13", "tools", "test-programs"),
    waits("disk-drill", DISK_DRILL + "short", "test-programs"),
]

# With the binary that users run.
_LONG = [
    computes("simulator-program", f"{SIMULATOR_TESTS} --no-run"),
    computes("simulator", f"{SIMULATOR_TESTS} --no-fail-fast", "simulator-program"),
    computes("log-crashes", SEEDED_LOG_TESTS),
    computes("release-binary", "cargo build --locked --release"),
    waits("test-release", WITH_RELEASE_BINARY, "tools", "test-programs", weight=2),
    computes("release-9b54aee8", "ci/drills/build-release"),
    computes("licences", "ci/audit licenses"),
    Step("advisories", "ci/audit advisories", Lane.WAITS, needs=("licences",), needs_internet=True),
    waits("ecosystem", "ci/ecosystem/run", "tools"),
    waits("exactly-once", "ci/ecosystem/run exactly-once", "tools", "ecosystem", weight=2),
    waits("exactly-once-single", "ci/ecosystem/run exactly-once --nodes 1 --kills 2", "tools", "exactly-once", weight=2),
    waits("promotions", "ci/ecosystem/run promotions", "tools", "exactly-once-single", weight=2),
    waits("whole-system", "ci/chaos/whole-system --minutes 3", "tools", weight=2),
    waits("restore", "ci/drills/run restore", "tools", weight=2),
    waits("backup", "ci/drills/run backup", "tools", weight=2),
    waits("tiering", "ci/drills/run tiering", "tools", weight=2),
    waits("queue-kills", "ci/drills/run queue-kills --jobs 100000 --kills 30", "tools", weight=2),
    waits("queue-kills-single", "ci/drills/run queue-kills --jobs 10000 --kills 12 --nodes 1", "tools"),
    waits("group-stress", GROUP_STRESS, "tools", "ecosystem", weight=2),
    waits("security-long", "ci/security/run flood rotation adoption settings kafka applications", "tools", "ecosystem", weight=2),
    waits("test-long", LONG_TESTS, "tools", "test-programs"),
    waits("disk-drill-long", DISK_DRILL + "all", "tools", "test-programs"),
    waits("packages", "packaging/check", "tools"),
    waits("kafka-image", "ci/kafka-image/run", "tools"),
    waits("deploy", "ci/deploy/run", "tools", weight=2),
    waits("wheel", "ci/systems/run wheel"),
    waits("debian", "ci/systems/run debian", "tools"),
    computes("cargo-install", "ci/systems/run cargo-install", "binary"),
    computes("macos", "ci/systems/run macos"),
    computes("arm64", "ci/systems/run arm64", "tools", "binary", "macos"),
    for_hours(waits("system-long", "tests/run --long", "tools", "console", weight=2)),
    # The benchmark scripts still run, and read back what they wrote. Their figures are not checked.
    waits(
        "bench-scripts",
        "ci/deps wrk mkfs.ext4;"
        " bench/run --trial;"
        " bench/peers --trial --systems laminarmq --rounds 1 --seconds 0.1 1000-connections-os tail-sync replicated-small-sync"
        " defaults-java-consume-r1 defaults-kafka-latency-r1;"
        " bench/mirror --rounds 1 --warm-up 0 --mib 16 --seconds 1;"
        " bench/http --rounds 1 --seconds 1 --readers 50; bench/schemas --rounds 1 --schemas 100;"
        " bench/disk --seconds 1; $(ci/clients/run --python) bench/soak --minutes 1;"
        " bench/backup load --rounds 1 --seconds 1; bench/backup restore --rounds 1 --mib 20;"
        " bench/tiering --mib 160 --disk-mib 80 --read-mib 16 --samples 1 --readers 10 --rounds 1 --seconds 2 --outage-seconds 5"
        " --price-seconds 30;"
        " $(ci/clients/run --python) bench/delays --jobs 20000 --seconds 2",
        "tools",
    ),
    waits("upgrade-9b54aee8", FROM_9B54AEE8, "tools", "console", "test-programs", "release-9b54aee8", weight=2),
    # Their tests have deadlines, and must run with the binaries of the mutants.
    for_hours(Step("mutants", "env -u LAMINARMQ_BIN ci/mutants/run", Lane.WAITS, weight=2, needs=("tools", "test-programs"))),
    computes("fuzz", FUZZ),
    computes("clippy-rivals", f"{LINT_TARGET}; cargo clippy --manifest-path bench/rivals/Cargo.toml --locked -- -D warnings"),
    computes("log-models", f"{EXHAUSTIVE_LOG_TESTS} model::", "log-crashes"),
    computes("backup-year", "LAMINARMQ_LONG=1 cargo test --locked --profile sim --package laminarmq-backup --test year"),
    computes("simulator-syncs", f"{SIMULATOR} --scenario journal-syncs --seed 2000 --seeds 3", "simulator-program"),
    for_hours(computes("simulator-long", simulator(first_seed=2000, seeds=200, nodes=100), "simulator-program")),
]

# With the binary of `cargo run`, in which replicas and coordinators assert their invariants.
_WITH_ASSERTIONS = [
    waits("system-slow", "tests/run --slow", "tools"),
    waits("stress", f"ci/test {OTHER_PACKAGES} --test it -- {' '.join(STRESS_TESTS)}", "tools", "test-programs", weight=2),
]

LONG = [*_WITH_ASSERTIONS, *map(with_release, _LONG)]
