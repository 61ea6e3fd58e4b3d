//! Random crash states: which unsynced changes survive a power loss. Also counts the injected faults.

use std::ops::AddAssign;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::disk::Plan;

/// The part of a change to a file that reached the media.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Kept {
    Nothing,
    Whole,
    /// Each sector, with this probability.
    Sectors(f64),
}

/// Selects the changes to files that survive.
#[derive(Debug, Clone, Copy, PartialEq)]
enum FileMode {
    DropAll,
    KeepAll,
    /// Each write, with this probability.
    Writes(f64),
    /// All changes up to one write, of which some sectors survive.
    Torn,
    /// Each sector of each write, with this probability.
    Sectors(f64),
}

/// Selects the changes of names that survive: new, renamed and removed ones.
#[derive(Debug, Clone, Copy, PartialEq)]
enum NameMode {
    DropAll,
    KeepAll,
    Chance(f64),
}

/// A random choice of the unsynced changes that survive a crash at one moment.
#[derive(Debug)]
pub(crate) struct CrashState {
    rng: ChaCha8Rng,
    /// `None`: every file gets its own mode.
    files: Option<FileMode>,
    names: NameMode,
}

impl CrashState {
    /// A random crash state.
    pub(crate) fn by_chance(mut rng: ChaCha8Rng) -> Self {
        let files = match rng.random_range(0..10) {
            0 | 1 => Some(FileMode::DropAll),
            2 => Some(FileMode::KeepAll),
            3..7 => Some(file_mode(&mut rng)),
            _ => None,
        };
        let names = match rng.random_range(0..10) {
            0..3 => NameMode::DropAll,
            3..6 => NameMode::KeepAll,
            _ => NameMode::Chance(probability(&mut rng)),
        };
        Self { rng, files, names }
    }

    /// No unsynced change survives.
    pub(crate) fn drop_all(rng: ChaCha8Rng) -> Self {
        Self {
            rng,
            files: Some(FileMode::DropAll),
            names: NameMode::DropAll,
        }
    }

    /// Each sector of each unsynced write is old or new, and all names survive.
    pub(crate) fn tear_all(rng: ChaCha8Rng) -> Self {
        Self {
            rng,
            files: Some(FileMode::Sectors(0.5)),
            names: NameMode::KeepAll,
        }
    }

    /// The crash state of one file.
    pub(crate) fn of_file(&mut self) -> FileCrashState<'_> {
        let mode = self.files.unwrap_or_else(|| file_mode(&mut self.rng));
        FileCrashState {
            rng: &mut self.rng,
            mode,
        }
    }

    /// Whether one change of a name survives.
    pub(crate) fn keeps_name(&mut self) -> bool {
        match self.names {
            NameMode::DropAll => false,
            NameMode::KeepAll => true,
            NameMode::Chance(probability) => self.rng.random_bool(probability),
        }
    }
}

fn file_mode(rng: &mut ChaCha8Rng) -> FileMode {
    match rng.random_range(0..8) {
        0 => FileMode::DropAll,
        1 => FileMode::KeepAll,
        2 | 3 => FileMode::Writes(probability(rng)),
        4 | 5 => FileMode::Torn,
        _ => FileMode::Sectors(probability(rng)),
    }
}

fn probability(rng: &mut ChaCha8Rng) -> f64 {
    [0.1, 0.5, 0.9][rng.random_range(0..3)]
}

/// The crash state of one file.
#[derive(Debug)]
pub(crate) struct FileCrashState<'a> {
    rng: &'a mut ChaCha8Rng,
    mode: FileMode,
}

impl FileCrashState<'_> {
    /// Plans which changes survive. `sectors` has the number of sectors that each change writes.
    pub(crate) fn plan(&mut self, sectors: &[usize]) -> Plan {
        let count = sectors.len();
        let all = |kept| vec![kept; count];
        let (lengths_kept, changes) = match self.mode {
            FileMode::DropAll => (0, all(Kept::Nothing)),
            FileMode::KeepAll => (count, all(Kept::Whole)),
            FileMode::Writes(probability) => {
                let mut changes = all(Kept::Nothing);
                for kept in &mut changes {
                    if self.rng.random_bool(probability) {
                        *kept = Kept::Whole;
                    }
                }
                let last = changes.iter().rposition(|&kept| kept == Kept::Whole);
                let reaches = last.map_or(0, |last| last + 1);
                let lengths_kept = match self.rng.random_range(0..4) {
                    0 | 1 => reaches,
                    2 => count,
                    _ => self.rng.random_range(0..=count),
                };
                (lengths_kept, changes)
            }
            FileMode::Torn => {
                // A write of several sectors, if there is one.
                let large: Vec<_> = (0..count).filter(|&at| sectors[at] > 1).collect();
                let torn = match large.len() {
                    0 => self.rng.random_range(0..count),
                    some => large[self.rng.random_range(0..some)],
                };
                let mut changes = all(Kept::Nothing);
                changes[..torn].fill(Kept::Whole);
                changes[torn] = Kept::Sectors(0.5);
                let lengths_kept = match self.rng.random_range(0..3) {
                    0 => count,
                    _ => torn + 1,
                };
                (lengths_kept, changes)
            }
            FileMode::Sectors(probability) => {
                let lengths_kept = self.rng.random_range(0..=count);
                (lengths_kept, all(Kept::Sectors(probability)))
            }
        };
        Plan {
            lengths_kept,
            changes,
        }
    }

    /// Whether one sector of a change survives.
    pub(crate) fn keeps(&mut self, kept: Kept) -> bool {
        match kept {
            Kept::Nothing => false,
            Kept::Whole => true,
            Kept::Sectors(probability) => self.rng.random_bool(probability),
        }
    }
}

/// Number of faults of each kind in an image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Faults {
    /// Writes that are lost completely.
    pub dropped_writes: usize,
    /// Unsynced writes that survive at least in part.
    pub kept_writes: usize,
    /// Writes of which only some sectors survive.
    pub torn_writes: usize,
    /// Writes of whole blocks that repeat the last block with synced data, and of which only some sectors of that block survive.
    pub torn_last_blocks: usize,
    /// Writes that survive although an earlier write to the same file is lost.
    pub reordered_writes: usize,
    /// Writes that extended the file, of which only the new length survives.
    pub zeroed_writes: usize,
    /// Files whose truncation is undone.
    pub undone_truncations: usize,
    /// New names that are lost.
    pub dropped_names: usize,
    /// Renames that are undone.
    pub undone_renames: usize,
    /// Removed names that are back.
    pub undone_removals: usize,
    /// Unsynced changes of names that survive.
    pub kept_names: usize,
}

impl AddAssign for Faults {
    fn add_assign(&mut self, other: Self) {
        self.dropped_writes += other.dropped_writes;
        self.kept_writes += other.kept_writes;
        self.torn_writes += other.torn_writes;
        self.torn_last_blocks += other.torn_last_blocks;
        self.reordered_writes += other.reordered_writes;
        self.zeroed_writes += other.zeroed_writes;
        self.undone_truncations += other.undone_truncations;
        self.dropped_names += other.dropped_names;
        self.undone_renames += other.undone_renames;
        self.undone_removals += other.undone_removals;
        self.kept_names += other.kept_names;
    }
}
