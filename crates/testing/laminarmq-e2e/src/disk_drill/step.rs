//! The steps of the drill: what happens to which file, on which node, and when.

use std::fmt;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// A kind of file in a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum File {
    SealedSegment,
    ActiveSegment,
    Index,
    LogStart,
    PartitionMeta,
    MetadataLog,
    OffsetsLog,
    /// A file in the root, by name.
    Root(&'static str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Damage {
    Flipped,
    Truncated,
    Deleted,
}

/// The role of the node in the group of the file; for a file in the root, in the metadata group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Leader,
    Follower,
}

/// The state of the node when the file is damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    Running,
    Stopped,
    Killed,
}

/// One damaged file.
#[derive(Debug, Clone, Copy)]
pub struct Step {
    pub(super) file: File,
    pub(super) damage: Damage,
    pub(super) role: Role,
    pub(super) moment: Moment,
}

const RAFT_STATE: File = File::Root("raft-state");
/// Each damage happens to these on a leader and on a follower.
const OF_GROUPS: [File; 8] = [
    File::SealedSegment,
    File::ActiveSegment,
    File::Index,
    File::LogStart,
    File::PartitionMeta,
    File::MetadataLog,
    File::OffsetsLog,
    RAFT_STATE,
];
const SMALL: [&str; 9] = [
    "meta.json",
    "meta.copy.json",
    "nodes.json",
    "boot.json",
    "epoch.json",
    "clock.json",
    "scrub.json",
    "reserve",
    "LOCK",
];
const DAMAGES: [Damage; 3] = [Damage::Flipped, Damage::Truncated, Damage::Deleted];
const ROLES: [Role; 2] = [Role::Leader, Role::Follower];
const MOMENTS: [Moment; 3] = [Moment::Running, Moment::Stopped, Moment::Killed];

impl Step {
    fn new(file: File, damage: Damage, role: Role, moment: Moment) -> Self {
        Self {
            file,
            damage,
            role,
            moment,
        }
    }

    /// Each damage, role and moment at least once.
    #[must_use]
    pub fn short() -> Vec<Self> {
        vec![
            Self::new(
                File::SealedSegment,
                Damage::Flipped,
                Role::Leader,
                Moment::Running,
            ),
            Self::new(
                File::PartitionMeta,
                Damage::Truncated,
                Role::Follower,
                Moment::Killed,
            ),
            Self::new(
                File::MetadataLog,
                Damage::Flipped,
                Role::Follower,
                Moment::Stopped,
            ),
            Self::new(RAFT_STATE, Damage::Deleted, Role::Leader, Moment::Stopped),
        ]
    }

    /// Each damage of each kind of file. The moments take turns.
    #[must_use]
    pub fn all() -> Vec<Self> {
        let mut steps = Vec::new();
        let files = OF_GROUPS.into_iter().chain(SMALL.map(File::Root));
        for (place, file) in files.enumerate() {
            for (number, damage) in DAMAGES.into_iter().enumerate() {
                for (side, role) in ROLES.into_iter().enumerate() {
                    if place < OF_GROUPS.len() || (place + number) % ROLES.len() == side {
                        let moment = MOMENTS[(place + number + side) % MOMENTS.len()];
                        steps.push(Self::new(file, damage, role, moment));
                    }
                }
            }
        }
        steps
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = match self.file {
            File::SealedSegment => "sealed segment",
            File::ActiveSegment => "active segment",
            File::Index => "index",
            File::LogStart => "log.start",
            File::PartitionMeta => "partition.meta",
            File::MetadataLog => "metadata log",
            File::OffsetsLog => "offsets log",
            File::Root(name) => name,
        };
        let how = format!("{:?}, {:?} {:?}", self.damage, self.moment, self.role);
        write!(f, "{file} {}", how.to_lowercase())
    }
}

impl File {
    /// Finds the file in the data directory `root`, or in the directory `log` of its group. `turn` chooses among sealed segments.
    pub(super) fn find(self, root: &Path, log: &Path, turn: usize) -> Option<PathBuf> {
        let mut segments = segments(log);
        let active = segments.pop();
        let sealed = segments.get(turn % segments.len().max(1)).cloned();
        let path = match self {
            Self::SealedSegment => sealed?,
            Self::Index => sealed?.with_extension("index"),
            Self::ActiveSegment | Self::MetadataLog | Self::OffsetsLog => active?,
            Self::LogStart => log.join("log.start"),
            Self::PartitionMeta => log.join("partition.meta"),
            Self::Root(name) => root.join(name),
        };
        fs::metadata(&path)
            .ok()
            .filter(|it| it.len() > 0)
            .map(|_| path)
    }
}

/// The segment files of a log, in order.
pub(super) fn segments(log: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(log).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|it| it == "log"));
    paths.sort();
    paths
}

/// The length of a file without the zeros that were allocated at its end.
pub(super) fn used_bytes(path: &Path) -> u64 {
    let content = fs::read(path).unwrap_or_default();
    let last = content.iter().rposition(|byte| *byte != 0);
    last.map_or(content.len(), |last| last + 1) as u64
}

impl Damage {
    /// Changes the file in place, in the middle of its content.
    pub(super) fn apply(self, path: &Path) -> std::io::Result<()> {
        let open = || OpenOptions::new().read(true).write(true).open(path);
        match self {
            Self::Flipped => {
                let (file, middle, mut byte) = (open()?, used_bytes(path) / 2, [0]);
                file.read_exact_at(&mut byte, middle)?;
                file.write_all_at(&[byte[0] ^ 1], middle)
            }
            Self::Truncated => open()?.set_len(used_bytes(path) / 2),
            Self::Deleted => fs::remove_file(path),
        }
    }
}
