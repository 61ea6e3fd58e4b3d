//! Entries that wait for free disk space.
//!
//! An entry that was proposed, or received from the leader, cannot be withdrawn. The consensus module treats it like an
//! entry that is being synced: it is in memory, a leader sends it to its followers, and it does not count as persisted.
//! The write is retried when there may be free space again; see [`Replica::retry`](crate::Replica::retry).

use std::collections::VecDeque;

use laminarmq::{Append, Appendable};
use laminarmq_kafka::batch::CRC_COVERS_FROM;

use crate::tail_cache::Cached;
use crate::{Appended, LogIndex, Offset, Token};

/// An entry that is ready to be written.
#[derive(Clone)]
pub(crate) struct Placed {
    pub(crate) cached: Cached,
    pub(crate) timestamp: i64,
    pub(crate) next_offset: Offset,
    pub(crate) token: Option<Token>,
    /// The CRC in the header of a batch, if this node has verified it.
    pub(crate) verified_crc: Option<u32>,
}

impl Appendable for Placed {
    #[inline]
    fn fields(&self) -> Append<'_> {
        Append {
            term: self.cached.at.term.get(),
            kind: self.cached.kind.as_u8(),
            flags: self.cached.flags,
            key: self.cached.base_offset.get(),
            timestamp: self.timestamp,
            value: &[],
        }
    }

    #[inline]
    fn pieces(&self) -> impl AsRef<[&[u8]]> {
        self.cached.payload.pieces()
    }

    #[inline]
    fn known_checksum(&self) -> Option<(&[u8], u32)> {
        let crc = self.verified_crc?;
        Some((&self.cached.payload.front()[..CRC_COVERS_FROM], crc))
    }
}

impl Placed {
    /// The event to report once the entry is written.
    #[inline]
    pub(crate) fn appended(&self) -> Option<Appended> {
        Some(Appended {
            token: self.token?,
            index: self.cached.at.index,
            base_offset: self.cached.base_offset,
            next_offset: self.next_offset,
        })
    }
}

/// The entries that wait for free disk space.
pub(crate) struct Unwritten {
    /// Entries that the log has from this index on were replaced, and still have to be truncated.
    from: LogIndex,
    /// The entries from `from` on, without gaps.
    entries: VecDeque<Placed>,
    /// The first `Ready` whose entries are not all in the log.
    since: u64,
}

impl Unwritten {
    pub(crate) fn new(from: LogIndex, since: u64) -> Self {
        Self {
            from,
            entries: VecDeque::new(),
            since,
        }
    }

    pub(crate) fn from(&self) -> LogIndex {
        self.from
    }

    pub(crate) fn since(&self) -> u64 {
        self.since
    }

    pub(crate) fn entries(&mut self) -> &[Placed] {
        self.entries.make_contiguous()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Placed> {
        self.entries.iter()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn get(&self, index: LogIndex) -> Option<&Placed> {
        let at = index.get().checked_sub(self.from.get())?;
        self.entries.get(usize::try_from(at).ok()?)
    }

    pub(crate) fn extend(&mut self, entries: impl IntoIterator<Item = Placed>) {
        self.entries.extend(entries);
    }

    /// Removes the first `count` entries, which are in the log now.
    pub(crate) fn written(&mut self, count: usize) -> impl Iterator<Item = Placed> {
        self.from.0 += count as u64;
        self.entries.drain(..count)
    }

    /// Drops the entries from `index` on. `index` must not be before the first one.
    pub(crate) fn truncate(&mut self, index: LogIndex) {
        let kept = index.get() - self.from.get();
        self.entries
            .truncate(usize::try_from(kept).unwrap_or(usize::MAX));
    }
}
