//! Corrupts the files of a log. It knows their format from the documentation, not from the code that it tests.
//!
//! Only records that a later durable one proves to have been durable are hit: damage to the last write cannot be distinguished from a torn one.

use std::ops::Range;

use laminarmq::{MemEnv, Part, SegmentEnv, poll_ready};
use laminarmq_replica::RaftStateFile;

use super::{Disk, lock};
use crate::random::Random;

const FILE_HEADER_BYTES: usize = 64;
const CHUNK_HEADER_BYTES: usize = 56;
const GAP_FLAG: u8 = 4;

/// A change of one file.
#[derive(Debug)]
pub(crate) struct Harm {
    file: File,
    change: Change,
    /// The entries that it makes unreadable.
    pub(crate) entries: Range<u64>,
}

#[derive(Debug, Clone, Copy)]
enum File {
    Segment(u64, Part),
    /// The store and the index of a segment.
    Both(u64),
    Start,
}

#[derive(Debug, Clone, Copy)]
enum Change {
    Flip { byte: usize, bit: u64 },
    Truncate(usize),
    Delete,
}

struct Chunk {
    bytes: Range<usize>,
    entries: Range<u64>,
    /// The entries before this one were durable when it was written.
    proves: u64,
}

/// The chunks of a store, up to the first one that does not follow the previous one.
fn chunks(base: u64, store: &[u8]) -> Vec<Chunk> {
    let (mut found, mut at, mut next) = (Vec::new(), FILE_HEADER_BYTES, base);
    while let Some(header) = store.get(at..at + CHUNK_HEADER_BYTES) {
        let number = |bytes: Range<usize>| {
            header[bytes]
                .iter()
                .rev()
                .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
        };
        let (length, behind, index) = (number(8..12), number(12..16), number(16..24));
        let end = at + CHUNK_HEADER_BYTES + usize::try_from(length).expect("32 bits");
        if index != next || end > store.len() {
            break;
        }
        let is_gap = header[4] & GAP_FLAG != 0;
        next += if is_gap { behind } else { 1 };
        found.push(Chunk {
            bytes: at..end,
            entries: index..next,
            proves: if is_gap {
                0
            } else {
                index.saturating_sub(behind)
            },
        });
        at = end;
    }
    found
}

fn below(random: &mut Random, end: usize) -> usize {
    usize::try_from(random.below(end as u64)).expect("below a usize")
}

impl Harm {
    /// Whether it may happen while the log is open. An open file would survive its deletion.
    pub(crate) fn is_seen_while_open(&self) -> bool {
        matches!(
            (self.file, self.change),
            (File::Segment(..), Change::Flip { .. })
        )
    }
}

impl Disk {
    /// Chooses damage to the durable files of the log, if any is possible.
    pub(crate) fn choose_harm(&self, random: &mut Random) -> Option<Harm> {
        let media = self.segments.crashed_copy(|_| false);
        let bases = poll_ready(self.segments.clone().list())
            .ok()
            .filter(|it| !it.is_empty())?;
        // The last segment is the most interesting one.
        let number = below(random, bases.len() * 3 / 2 + 1).min(bases.len() - 1);
        let base = bases[number];
        let (file, bytes) = match random.below(20) {
            0 => (File::Start, media.start_file()?),
            1..5 => (
                File::Segment(base, Part::Index),
                self.segments.file(base, Part::Index)?,
            ),
            5 => (File::Both(base), self.segments.file(base, Part::Store)?),
            _ => (
                File::Segment(base, Part::Store),
                self.segments.file(base, Part::Store)?,
            ),
        };
        let byte = below(random, bytes.len().max(1));
        let change = match (file, random.below(10)) {
            (File::Both(_), _) | (_, 0) => Change::Delete,
            (_, 1) => Change::Truncate(byte),
            _ => Change::Flip {
                byte,
                bit: random.below(8),
            },
        };
        let mut entries = 0..0;
        if matches!(file, File::Both(_) | File::Segment(_, Part::Store)) {
            let next = bases.get(number + 1).copied();
            entries = hit(base, next, &bytes, change)?;
            // Later segments and chunks survive this change.
            let proven = bases[number..]
                .iter()
                .flat_map(|it| proofs(&media, *it, entries.end))
                .max()?;
            if proven < entries.end.max(base + 1) {
                return None;
            }
        }
        (!bytes.is_empty()).then_some(Harm {
            file,
            change,
            entries,
        })
    }

    pub(crate) fn harm(&self, harm: &Harm) {
        let changed = |bytes: Option<Vec<u8>>| {
            let mut bytes = bytes?;
            match harm.change {
                Change::Flip { byte, bit } => *bytes.get_mut(byte)? ^= 1 << bit,
                Change::Truncate(length) => bytes.truncate(length),
                Change::Delete => return None,
            }
            Some(bytes)
        };
        let files = &self.segments;
        if let (File::Segment(base, part), Change::Flip { byte, bit }) = (harm.file, harm.change) {
            return files.flip_bits(base, part, byte, 1 << bit);
        }
        match harm.file {
            File::Segment(base, part) => {
                files.set_file(base, part, changed(files.file(base, part)));
            }
            File::Both(base) => [Part::Store, Part::Index]
                .into_iter()
                .for_each(|part| files.set_file(base, part, None)),
            File::Start => files.set_start_file(changed(files.start_file())),
        }
    }

    /// Flips a bit of `raft-state`. If that is detected, the file is moved aside as the broker does. If not, it was in the last write,
    /// and nothing is changed. Returns whether the state is lost.
    pub(crate) fn lose_state(&self, random: &mut Random) -> bool {
        let copy = self.copy();
        if !lock(&copy.state).flip("raft-state", random) || RaftStateFile::open(copy).is_ok() {
            return false;
        }
        *lock(&self.state) = Default::default();
        true
    }
}

/// What the durable chunks of a segment from the entry `from` on prove.
fn proofs(media: &MemEnv, base: u64, from: u64) -> Vec<u64> {
    let all = chunks(base, &media.file(base, Part::Store).unwrap_or_default());
    all.iter()
        .filter(|it| it.entries.start >= from)
        .map(|it| it.proves)
        .collect()
}

/// The entries that a change of a store makes unreadable. `next` is the base index of the next segment.
fn hit(base: u64, next: Option<u64>, store: &[u8], change: Change) -> Option<Range<u64>> {
    let chunk_at = |byte| {
        let mut chunks = chunks(base, store);
        // Earlier damage to the length of a chunk can make it cover the next ones.
        chunks.pop_if(|last| Some(last.entries.end) != next);
        chunks.into_iter().find(|chunk| chunk.bytes.contains(&byte))
    };
    match change {
        Change::Flip { byte, .. } if byte < FILE_HEADER_BYTES => Some(base..base),
        Change::Flip { byte, .. } => Some(chunk_at(byte)?.entries),
        Change::Truncate(length) => {
            Some(chunk_at(length).map_or(base, |it| it.entries.start)..next?)
        }
        Change::Delete => Some(base..next?),
    }
}
