//! Finds the aborted transactions that have records in a range of entries, with a fixed amount of memory.
//!
//! The newest ones are in memory. Others are found in the log, by the flags of its index entries: a search goes on beyond the range
//! until a marker says that all transactions of the range have ended. A range without batches of transactions needs nothing
//! beyond it. The next search continues where an earlier one has stopped, so a long transaction is searched once per consumer.

use super::MarkerNote;
use crate::{EntryKind, FLAG_ABORT, FLAG_MARKER, FLAG_TRANSACTION, FetchError, LogIndex, Offset};
use laminarmq::{EntryInfo, Log, LogEnv, LogReader};
use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

/// Number of aborted transactions that a replica keeps in memory.
const RECENT_MAX: usize = 32;
/// Number of searches that a replica keeps for continuation.
const SEARCHES_MAX: usize = 4;
/// A search with more aborted transactions is not kept.
const KEPT_ABORTS_MAX: usize = 64;

/// An aborted transaction, whose records a consumer with [`Isolation::ReadCommitted`](crate::Isolation::ReadCommitted) skips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The producer of the transaction.
    pub producer_id: i64,
    /// Offset of its first record.
    pub first_offset: Offset,
    /// Offset of its marker.
    pub marker_offset: Offset,
}

/// The newest aborted transactions whose markers this log has.
#[derive(Debug, Default)]
pub(crate) struct RecentAborts {
    /// In log order, with the index of the marker.
    newest: VecDeque<(LogIndex, AbortedTransaction)>,
    /// `newest` has all markers from this offset on.
    complete_from: Offset,
    /// Created with the first abort.
    searches: Option<Searches>,
}

impl RecentAborts {
    pub(super) fn push(&mut self, index: LogIndex, aborted: AbortedTransaction) {
        if self.newest.len() == RECENT_MAX
            && let Some((_, oldest)) = self.newest.pop_front()
        {
            self.complete_from = self
                .complete_from
                .max(Offset(oldest.marker_offset.get() + 1));
            self.searches.get_or_insert_default();
        }
        self.newest.push_back((index, aborted));
    }

    /// Forgets the markers before this offset, and all searches. A consumer must not hear of a transaction whose marker was removed
    /// by compaction: it would skip all later records of the producer.
    pub(crate) fn forget_before(&mut self, offset: Offset) {
        self.newest.retain(|(_, it)| it.marker_offset >= offset);
        self.complete_from = self.complete_from.max(offset);
        self.searches = Some(Searches::default());
    }

    pub(super) fn last(&self) -> Option<(LogIndex, AbortedTransaction)> {
        self.newest.back().copied()
    }

    pub(super) fn truncate(&mut self, from: LogIndex) {
        self.newest.retain(|(index, _)| *index < from);
    }

    /// Those that may have records in the range; `None` if the log must be searched.
    pub(crate) fn overlapping(&self, offsets: &Range<Offset>) -> Option<Vec<AbortedTransaction>> {
        let all = self.newest.iter().map(|(_, it)| *it);
        let overlaps = |aborted: &AbortedTransaction| {
            aborted.marker_offset >= offsets.start && aborted.first_offset < offsets.end
        };
        (offsets.start >= self.complete_from).then(|| all.filter(overlaps).collect())
    }

    pub(crate) fn searches(&self) -> Searches {
        self.searches.clone().unwrap_or_default()
    }
}

/// The part of the log that a search has read.
#[derive(Debug, Default)]
struct Searched {
    entries: Range<u64>,
    /// Those whose markers are among the entries.
    aborted: Vec<(u64, AbortedTransaction)>,
    /// Every transaction with a record below this offset has its marker among the entries, or before them.
    stable_end: Offset,
}

/// Searches that others can continue, the oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Searches(Arc<Mutex<VecDeque<Searched>>>);

impl Searches {
    /// Removes and returns a search that has passed entry `from`, or starts one there.
    fn take(&self, from: u64) -> Searched {
        let mut all = self.lock();
        let at = all.iter().position(|it| it.entries.contains(&from));
        let mut searched = at.and_then(|at| all.remove(at)).unwrap_or_default();
        searched.entries = from..searched.entries.end.max(from);
        searched.aborted.retain(|(index, _)| *index >= from);
        searched
    }

    fn keep(&self, mut searched: Searched) {
        if searched.aborted.len() <= KEPT_ABORTS_MAX {
            searched.aborted.shrink_to_fit();
            let mut all = self.lock();
            if all.len() == SEARCHES_MAX {
                all.pop_front();
            }
            all.push_back(searched);
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Searched>> {
        self.0.lock().expect("no holder panics")
    }
}

/// Searches the visible entries of a log for aborted transactions. It reads files, so it must not run on a shard's thread.
pub struct AbortSearch<E: LogEnv> {
    pub(crate) log: LogReader<E>,
    /// The end of the visible entries.
    pub(crate) end: u64,
    pub(crate) searches: Searches,
    /// Lost entries, in order, which are known to abort nothing that is searched for. Any other one that may be a marker is an error.
    pub(crate) skipped: Vec<Range<u64>>,
}

impl<E: LogEnv> fmt::Debug for AbortSearch<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AbortSearch").finish_non_exhaustive()
    }
}

impl<E: LogEnv> AbortSearch<E> {
    /// A search in a log that belongs to no replica, and whose entries are all committed.
    #[must_use]
    pub fn in_whole(log: &Log<E>) -> Self {
        Self {
            log: log.reader(),
            end: log.end_index(),
            searches: Searches::default(),
            skipped: Vec::new(),
        }
    }

    /// The aborted transactions with batches among the entries, which must be before the last stable offset.
    pub fn run(&self, entries: Range<u64>) -> Result<Vec<AbortedTransaction>, FetchError> {
        let Some(last) = self.last_batch(entries.clone())? else {
            return Ok(Vec::new());
        };
        let mut searched = self.searches.take(entries.start);
        while searched.stable_end.get() <= last.key && searched.entries.end < self.end {
            if let Some(lost) = self.skipped_at(searched.entries.end) {
                searched.entries.end = lost.end;
                continue;
            }
            let entry = self.log.entry(searched.entries.end)?;
            let is_unknown = EntryKind::from_u8(entry.kind).is_none();
            let is_abort = entry.flags & FLAG_ABORT != 0;
            if is_unknown || (is_marker(&entry) && (is_abort || entry.index > last.index)) {
                let note = self.note(&entry)?;
                searched.stable_end = searched.stable_end.max(note.stable_end);
                searched
                    .aborted
                    .extend(is_abort.then(|| (entry.index, note.aborted())));
            }
            searched.entries.end = self.after(&entry)?;
        }
        let all = searched.aborted.iter().map(|(_, it)| *it);
        let found = all.filter(|it| it.first_offset.get() <= last.key).collect();
        self.searches.keep(searched);
        Ok(found)
    }

    fn skipped_at(&self, index: u64) -> Option<&Range<u64>> {
        let at = self.skipped.partition_point(|it| it.end <= index);
        self.skipped.get(at).filter(|it| it.start <= index)
    }

    /// The last batch of a transaction among the entries.
    fn last_batch(&self, entries: Range<u64>) -> Result<Option<EntryInfo>, FetchError> {
        let mut index = entries.start;
        let mut last = None;
        while index < entries.end {
            let entry = self.log.entry(index)?;
            index = self.after(&entry)?;
            if is_data(&entry) && entry.flags & FLAG_TRANSACTION != 0 {
                last = Some(entry);
            }
        }
        Ok(last)
    }

    /// The index of the next entry that may be a batch. Of the entries with one key, only the last can be one.
    fn after(&self, entry: &EntryInfo) -> Result<u64, FetchError> {
        if entry.kind != EntryKind::Filler.as_u8() {
            return Ok(entry.index + 1);
        }
        let last = self.log.last_with_key_at_most(entry.key)?;
        // A lost entry whose key is unknown has that of the batch before it.
        Ok(last
            .filter(|it| EntryKind::from_u8(it.kind).is_some())
            .map_or(0, |it| it.index.min(self.end))
            .max(entry.index + 1))
    }

    fn note(&self, entry: &EntryInfo) -> Result<MarkerNote, FetchError> {
        let marker = self.log.read(entry.index)?.value;
        MarkerNote::of(&marker).ok_or_else(|| FetchError::Batch {
            offset: Offset(entry.key),
            what: "not a marker of a transaction".to_owned(),
        })
    }
}

fn is_data(entry: &EntryInfo) -> bool {
    EntryKind::stored_has_offsets(entry.kind)
}

fn is_marker(entry: &EntryInfo) -> bool {
    is_data(entry) && entry.flags & FLAG_MARKER != 0
}

/// The aborted transactions of a fetch.
#[derive(Debug)]
pub enum Aborted<E: LogEnv> {
    /// They are known, in the order of their markers.
    Known(Vec<AbortedTransaction>),
    /// They are those with batches among these entries.
    Search(AbortSearch<E>, Range<u64>),
}

impl<E: LogEnv> Aborted<E> {
    /// Returns them, unless that takes a search.
    #[must_use]
    pub fn known(&self) -> Option<&[AbortedTransaction]> {
        match self {
            Self::Known(known) => Some(known),
            Self::Search(..) => None,
        }
    }

    /// Returns them. Runs the search, if there is one, on the current thread.
    pub fn resolve(&self) -> Result<Vec<AbortedTransaction>, FetchError> {
        match self {
            Self::Known(known) => Ok(known.clone()),
            Self::Search(search, entries) => search.run(entries.clone()),
        }
    }
}
