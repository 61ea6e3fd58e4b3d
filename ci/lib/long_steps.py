"""The checks that are too long for `.ci/run`. Each names the paths that it watches, and has a line in `ci/passes.txt`.

A step should take at most 30 minutes on two cores, without the builds that it needs.
A longer one gets parts, with names such as `STEP/PART`.
"""

from collections.abc import Iterator
from dataclasses import replace

from . import ROOT, paths
from .scheduler import Lane, Step
from .steps import DISK_DRILL, LINT_TARGET, computes, waits
from .test_programs import EXHAUSTIVE_LOG_TESTS, OTHER_PACKAGES, SEEDED_LOG_TESTS, SIMULATOR_TESTS, STRESS_TESTS

SIMULATOR = '"$CARGO_TARGET_DIR/sim/laminarmq-sim"'
# After the seeds of the tests.
FIRST_SEED = 2000
# The further arguments of the simulator, by part.
SCENARIOS = {
    "replicas": [
        "single --seeds 10",
        "trio --seeds 200 --require-all",
        "trio --seeds 33 --compaction",
        "corruption --seeds 16 --compaction",
    ],
    "nodes": ["nodes --seeds 200 --require-all", "membership --seeds 200 --require-all"],
    "disks": ["disks --seeds 100", "journal --seeds 100 --require-all", "full-disks --seeds 100 --require-all"],
    "groups": ["transactions --seeds 100 --require-all", "groups --seeds 50 --require-all"],
    "queues": ["queues --seeds 200 --require-all", "withdrawals --seeds 100 --require-all"],
    "schedules": ["schedules --seeds 300 --require-all", "rate --seeds 20 --require-all"],
    "restores": ["restores --seeds 100 --require-all", "mirrors --seeds 100 --require-all"],
    "backups": ["backups --seeds 100 --require-all", "tiers --seeds 100 --require-all"],
}
MUTANT_PARTS = 6
TEST_PROGRAMS = ("test-programs",)
HARNESS = ("tests/harness", "tests/conftest.py", "tests/pyproject.toml", "tests/package.json", "tests/run")

# The parts of the slow and the long system tests: their directories in tests/, and what they watch besides these.
FEATURES = {
    "disks": (["disks"], paths.DISKS),
    "backup": (["backup"], paths.BACKUP),
    "tiering": (["tiering"], paths.TIERING),
    "mirrors": (["mirrors"], paths.MIRRORS),
    "queues": (["queues", "workers"], (*paths.QUEUES, "workers")),
    "console": (["console"], paths.HTTP),
    "limits": (["limits", "records"], (*paths.KAFKA, *paths.HTTP, f"{paths.NODE}/base")),
    "security": (["security", "schemas"], (*paths.SECURITY, "crates/*schema*")),
}

# The same inputs each time, so that only a change of the code can make it fail. They are few, so a fast build matters more
# than fast code.
FUZZ = """
export FUZZ_TARGET_DIR="$CARGO_TARGET_DIR/fuzz" CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_DEBUG=0
fuzz/run --same 60000 || {
    cp -r fuzz/target/failures "$FUZZ_TARGET_DIR" && echo "the failing inputs are kept in $FUZZ_TARGET_DIR/failures"
    exit 1
}
"""

# The long forms that mostly wait. The others are limited by the processor, and run only with `LAMINARMQ_LONG=1 ci/test`.
LONG_TESTS = f"""
LAMINARMQ_LONG=1 ci/test {OTHER_PACKAGES} --test it -- --test-threads 3 group_stress:: idempotent:: cluster_chaos::
LAMINARMQ_LONG=1 ci/test --test it -- invalid_start_options fault_environment_without_faults an_index_that_is_lost
"""

GROUP_STRESS = f"""
KAFKA_CLASSPATH=$(ci/ecosystem/run --classpath) ci/test {OTHER_PACKAGES} --test it -- --ignored --test-threads 1 group_stress::
"""

# Other years each time.
BACKUP_YEARS = """
export LAMINARMQ_LONG=1 LAMINARMQ_SEED=${LAMINARMQ_SEED:-$RANDOM}
cargo test --locked --profile sim --package laminarmq-backup --test year
"""

# The scripts still run, and read back what they wrote. Their figures are not checked.
BENCH_SCRIPTS = """
ci/deps wrk mkfs.ext4
bench/peers --trial --systems laminarmq --rounds 1 --seconds 0.1 1000-connections-os tail-sync replicated-small-sync \\
    defaults-java-consume-r1 defaults-kafka-latency-r1
bench/mirror --rounds 1 --warm-up 0 --mib 16 --seconds 1
bench/http --rounds 1 --seconds 1 --readers 50
bench/schemas --rounds 1 --schemas 100
bench/disk --seconds 1
$(ci/clients/run --python) bench/soak --minutes 1
bench/backup load --rounds 1 --seconds 1
bench/backup restore --rounds 1 --mib 20
bench/tiering --mib 160 --disk-mib 80 --read-mib 16 --samples 1 --readers 10 --rounds 1 --seconds 2 --outage-seconds 5 \\
    --price-seconds 30
$(ci/clients/run --python) bench/delays --jobs 20000 --seconds 2
"""


def watching(step: Step, *watches: str) -> Step:
    return replace(step, watches=watches)


def with_assertions(name: str, script: str, *watches: str, needs: tuple[str, ...] = (), weight: int = 2) -> Step:
    """With the binary of `cargo run`, in which replicas and coordinators assert their invariants."""
    return watching(waits(name, script, "tools", *needs, weight=weight), *watches)


def with_release(name: str, script: str, *watches: str, needs: tuple[str, ...] = (), weight: int = 2) -> Step:
    """With the binary that users run."""
    script = f'export LAMINARMQ_BIN="$CARGO_TARGET_DIR/release/laminarmq"\n{script}'
    return with_assertions(name, script, *watches, needs=(*needs, "release-binary"), weight=weight)


def compiling(step: Step) -> Step:
    """A step that mostly builds, and must not starve those with deadlines."""
    return replace(step, lane=Lane.COMPUTES, weight=1)


def upgrade(part: str, script: str, *watches: str) -> Step:
    script = f"OLD_BIN=$(ci/drills/build-release)\nexport OLD_BIN\n{script}"
    watches = (*watches, *paths.FORMATS, "tests/harness/releases.py")
    return with_assertions(f"upgrade/{part}", script, *watches, needs=("previous-release",))


def simulator(name: str, script: str) -> Step:
    return watching(computes(name, script, "simulator-program"), "sim", *paths.CORE)


def campaigns() -> Iterator[Step]:
    for part, scenarios in SCENARIOS.items():
        lines = [f"{SIMULATOR} --seed {FIRST_SEED} --scenario {arguments}" for arguments in scenarios]
        yield simulator(f"simulator-long/{part}", "\n".join(lines))
    yield simulator("simulator-long/scale", f"{SIMULATOR} --scale 100")


def system_tests() -> Iterator[Step]:
    """The last part has all other directories, so that a new one cannot be forgotten."""
    named = {name for names, _ in FEATURES.values() for name in names}
    others = sorted({test.parent.name for test in ROOT.glob("tests/*/test_*.py")} - named)
    for part, (names, watches) in {**FEATURES, "others": (others, paths.PRODUCT)}.items():
        directories = [f"tests/{name}" for name in names]
        arguments = " ".join(directories)
        watched = (*watches, *directories, *HARNESS)
        yield with_assertions(f"system-slow/{part}", f"tests/run --slow {arguments}", *watched, weight=1)
        yield with_release(f"system-long/{part}", f"tests/run --long {arguments}", *watched)


def mutants() -> Iterator[Step]:
    """Their tests have deadlines, and must run with the binaries of the mutants."""
    for part in range(1, MUTANT_PARTS + 1):
        script = f"env -u LAMINARMQ_BIN ci/mutants/run --part {part} {MUTANT_PARTS}"
        yield with_assertions(f"mutants/{part}", script, "crates", "sim", "ci/mutants", needs=TEST_PROGRAMS)


# What long steps need besides the steps of `.ci/run`. They check nothing, so they are never due.
BUILDS = [
    computes("release-binary", "cargo build --locked --release"),
    computes("log-program", f"{EXHAUSTIVE_LOG_TESTS} --no-run"),
    computes("simulator-program", f"{SIMULATOR_TESTS} --no-run"),
    computes("previous-release", "ci/drills/build-release"),
]

CORE_STEPS = [
    watching(computes("log-crashes", SEEDED_LOG_TESTS, "log-program"), *paths.LOG, "crates/laminarmq/tests"),
    watching(computes("log-models", f"{EXHAUSTIVE_LOG_TESTS} model::", "log-program"), *paths.LOG, "crates/laminarmq/tests"),
    simulator("simulator", f"{SIMULATOR_TESTS} --no-fail-fast"),
    simulator("simulator-syncs", f"{SIMULATOR} --scenario journal-syncs --seed {FIRST_SEED} --seeds 3"),
    *campaigns(),
    watching(computes("backup-year", BACKUP_YEARS), "crates/backup/laminarmq-backup"),
    watching(
        computes("fuzz", FUZZ),
        "fuzz",
        *paths.LOG,
        *paths.KAFKA,
        "crates/storage",
        f"{paths.NODE}/cluster",
        "crates/shared/laminarmq-schema",
        "crates/shared/laminarmq-security",
    ),
]

E2E = "crates/testing/laminarmq-e2e"

SUITES = [
    *system_tests(),
    with_assertions(
        "stress",
        f"ci/test {OTHER_PACKAGES} --test it -- {' '.join(STRESS_TESTS)}",
        E2E,
        *paths.CORE,
        *paths.REPLICATION,
        *paths.KAFKA,
        needs=TEST_PROGRAMS,
    ),
    # The tests of `.ci/run` that start the binary.
    with_release("test-release/rust", f"ci/test --test it\nci/test {OTHER_PACKAGES}", *paths.PRODUCT, needs=TEST_PROGRAMS),
    with_release("test-release/system", "tests/run", *paths.PRODUCT, weight=1),
    with_release("test-release/clients", "ci/clients/run\nci/drills/run", *paths.PRODUCT),
    with_release("test-long", LONG_TESTS, E2E, *paths.REPLICATION, *paths.GROUPS, needs=TEST_PROGRAMS, weight=1),
    with_release("group-stress", GROUP_STRESS, E2E, *paths.GROUPS),
    with_release("whole-system", "ci/chaos/whole-system --minutes 3", "tests/whole_system", *paths.PRODUCT),
    with_release(
        "security-long", "ci/security/run flood rotation adoption settings kafka applications", "ci/security", *paths.SECURITY
    ),
    *mutants(),
]

DRILLS = [
    with_release("disk-drill-long", DISK_DRILL + "all", f"{E2E}/src", *paths.DISKS, needs=TEST_PROGRAMS, weight=1),
    with_release("restore", "ci/drills/run restore", "ci/drills/restore*", *paths.BACKUP),
    with_release("backup", "ci/drills/run backup", "ci/drills/backup_*", *paths.BACKUP),
    with_release("tiering", "ci/drills/run tiering", "ci/drills/tiering*", *paths.TIERING),
    with_release("queue-kills", "ci/drills/run queue-kills --jobs 100000 --kills 30", "ci/drills/queue_*", *paths.QUEUES),
    with_release(
        "queue-kills-single",
        "ci/drills/run queue-kills --jobs 10000 --kills 12 --nodes 1",
        "ci/drills/queue_*",
        *paths.QUEUES,
        weight=1,
    ),
    with_assertions(
        "old-data", "LAMINARMQ_LONG=1 ci/test --test it releases::", "tests/fixtures", *paths.FORMATS, needs=TEST_PROGRAMS
    ),
    upgrade(
        "drills",
        "ci/drills/run upgrade refusal\nci/security/run upgrade",
        "ci/drills/upgrade.py",
        "ci/drills/journal.py",
        "ci/security/tests/*adoption.py",
    ),
    upgrade("system", "tests/run --upgrade", "tests"),
    upgrade("whole-system", "ci/chaos/whole-system --kind upgrade", "tests/whole_system"),
]

EXACTLY_ONCE = ("ci/ecosystem", *paths.TRANSACTIONS)

ECOSYSTEM = [
    with_release("ecosystem", "ci/ecosystem/run", "ci/ecosystem", *paths.KAFKA, *paths.GROUPS, weight=1),
    with_release("exactly-once", "ci/ecosystem/run exactly-once", *EXACTLY_ONCE),
    with_release("exactly-once-single", "ci/ecosystem/run exactly-once --nodes 1 --kills 2", *EXACTLY_ONCE),
    with_release("promotions", "ci/ecosystem/run promotions", "ci/ecosystem", *paths.MIRRORS),
    with_release("counts", "ci/deps valgrind\nbench/counts --check", "bench/counts*", *paths.CORE, *paths.KAFKA),
    with_release("bench-scripts/published", "bench/run --trial", "bench"),
    with_release("bench-scripts/others", BENCH_SCRIPTS, "bench"),
    watching(
        computes("clippy-rivals", f"{LINT_TARGET}; cargo clippy --manifest-path bench/rivals/Cargo.toml --locked -- -D warnings"),
        "bench/rivals",
        *paths.LOG,
    ),
]

# All that can depend on the operating system or the processor.
PLATFORM = ("ci/systems", *paths.DEPENDENCIES, *paths.LOG, paths.NODE, "crates/shared/laminarmq-control", *paths.SETTINGS)
LICENSED = ("Cargo.lock", "deny.toml", "ci/audit")

PACKAGES = [
    with_release("packages", "packaging/check", "packaging", *paths.SETTINGS, weight=1),
    with_release("kafka-image", "ci/kafka-image/run", "ci/kafka-image", "packaging", *paths.SETTINGS, weight=1),
    with_release("deploy", "ci/deploy/run", "ci/deploy", ".github", "packaging", *paths.SETTINGS),
    with_release("wheel", "ci/systems/run wheel", "ci/systems", "packaging", "workers/python", weight=1),
    with_release("debian", "ci/systems/run debian", "ci/systems", "packaging", weight=1),
    compiling(with_release("cargo-install", "ci/systems/run cargo-install", "ci/systems", *paths.DEPENDENCIES)),
    compiling(with_release("arm64", "ci/systems/run arm64", *PLATFORM)),
    watching(computes("macos", "ci/systems/run macos"), *PLATFORM),
    watching(computes("licences", "ci/audit licenses"), *LICENSED),
    watching(Step("advisories", "ci/audit advisories", Lane.COMPUTES, needs_internet=True), *LICENSED),
]

LONG = [*CORE_STEPS, *SUITES, *DRILLS, *ECOSYSTEM, *PACKAGES]
