//! The names of the files in a data directory.

/// Files of the broker. Each may also exist as `<name>.new`: it is written under that name and then renamed.
pub(super) const OWN: [&str; 9] = [
    "LOCK",
    "boot.json",
    "clock.json",
    "epoch.json",
    "meta.json",
    "nodes.json",
    "raft-state",
    "reserve",
    TOPICS,
];

pub(super) const TOPICS: &str = "topics";
