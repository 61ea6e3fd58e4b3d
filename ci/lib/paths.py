"""The parts of the product that long steps watch, as pathspecs of git, in which `*` also matches a slash.

A feature has a module with its name in each crate that it touches, so one pattern finds all of them.
"""

NODE = "crates/broker/laminarmq-broker-node/src"
SERVICES = "crates/broker/laminarmq-broker-services/src"

DEPENDENCIES = ("Cargo.lock", "Cargo.toml", "rust-toolchain.toml")
PRODUCT = ("crates/*/src/*", *DEPENDENCIES)
LOG = ("crates/laminarmq/src",)
# All that the simulator runs.
CORE = (
    *LOG,
    "crates/storage",
    "crates/shared/laminarmq-types",
    "crates/backup/laminarmq-backup/src",
    *(f"crates/broker/laminarmq-{name}" for name in ("shard", "metadata", "coordinator")),
)
REPLICATION = ("crates/storage", "crates/broker/laminarmq-shard", "crates/broker/laminarmq-broker-engine", f"{NODE}/cluster")
KAFKA = ("crates/laminarmq-kafka/src", "crates/broker/laminarmq-broker-kafka", f"{NODE}/net")
HTTP = ("crates/broker/laminarmq-broker-http", "crates/shared/laminarmq-admin")
DISKS = (*LOG, "crates/storage/*journal*", f"{NODE}/disk", f"{SERVICES}/disks", "crates/broker/laminarmq-shard/src/space*")
GROUPS = ("crates/broker/laminarmq-coordinator", "crates/*/groups/*")
TRANSACTIONS = ("crates/*transaction*", f"{SERVICES}/producers")
QUEUES = ("crates/*queue*", "crates/*schedule*")
BACKUP = ("crates/*backup*", "crates/*restore*", "crates/broker/laminarmq-broker-recover", f"{SERVICES}/reconciliation.rs")
TIERING = ("crates/backup", "crates/*tier*")
MIRRORS = ("crates/*mirror*",)
SECURITY = ("crates/*security*", "crates/broker/laminarmq-metadata/src/access*", f"{NODE}/cluster/trust")
SETTINGS = ("crates/laminarmq-server/src", "crates/laminarmq-broker/src", f"{NODE}/config")
# What is stored, or sent between nodes.
FORMATS = (*CORE, f"{NODE}/cluster", f"{NODE}/disk", "crates/shared/laminarmq-control", "crates/*migration*", "docs/formats")
