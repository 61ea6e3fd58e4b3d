//! Follows the transactions through a part of a log that has lost entries.
//!
//! A transaction has ended if its producer has a later one or another epoch, if a checkpoint does not have it, or if it is below
//! the stable end of a marker. The part begins and ends at a checkpoint, an end of the log, or offsets that compaction has removed.
//! A marker may have been removed there, and the aborted records before it were.

use std::collections::BTreeMap;

use bytes::Bytes;
use laminarmq::{EntryInfo, Log, LogEnv, ReadError, poll_ready};
use laminarmq_kafka::batch::{BatchHeader, Outcome};

use super::{Fragment, LostAbort, LostMarker, LostMarkers, Place, Unmarked};
use crate::losses::{Losses, LostRange, UNKNOWN_OFFSETS};
use crate::producers::Checkpoint;
use crate::transactions::{MarkerNote, Table, orphan};
use crate::{
    EntryKind, FLAG_ABORT, FLAG_MARKER, FLAG_TRANSACTION, LogIndex, Offset, OpenError,
    OpenTransaction,
};

pub(super) fn may_have_marker<E: LogEnv>(
    log: &Log<E>,
    losses: &Losses,
    lost: &LostRange,
) -> Result<bool, ReadError> {
    for index in lost.entries.clone() {
        if losses.is_unknown(LogIndex(index)) || is_marker(&poll_ready(log.entry(index))?) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Scans the part that has the entry `lost`, and returns its end.
pub(super) fn around<E: LogEnv>(
    log: &Log<E>,
    losses: &Losses,
    lost: u64,
    found: &mut LostMarkers,
) -> Result<u64, OpenError> {
    let mut scan = Scan {
        log,
        losses,
        found,
        open: BTreeMap::new(),
        unmarked: BTreeMap::new(),
        places: Vec::new(),
        possible_begin: 0,
    };
    let mut index = lost;
    while index > log.start_index() {
        index -= 1;
        if scan.is_boundary(index)? {
            break;
        }
    }
    while index < log.end_index() {
        let is_last = index > lost && scan.is_boundary(index)?;
        index = scan.visit(index)?;
        if is_last {
            scan.open.clear();
            break;
        }
    }
    scan.finish();
    Ok(index)
}

struct Scan<'a, E: LogEnv> {
    log: &'a Log<E>,
    losses: &'a Losses,
    found: &'a mut LostMarkers,
    /// By producer, in log order. No list is empty.
    open: BTreeMap<i64, Vec<Fragment>>,
    unmarked: BTreeMap<i64, Vec<Unmarked>>,
    /// In log order.
    places: Vec<Place>,
    /// The last entry that may have been a begin.
    possible_begin: u64,
}

impl<E: LogEnv> Scan<'_, E> {
    fn entry(&self, index: u64) -> Result<EntryInfo, ReadError> {
        poll_ready(self.log.entry(index))
    }

    fn is_boundary(&self, index: u64) -> Result<bool, ReadError> {
        if self.losses.run_at(index).is_some() {
            return Ok(false);
        }
        let entry = self.entry(index)?;
        Ok(entry.kind == EntryKind::Producers.as_u8() || self.precedes_gap(&entry)?)
    }

    fn precedes_gap(&self, entry: &EntryInfo) -> Result<bool, ReadError> {
        let next = entry.index + 1;
        Ok(
            EntryKind::from_u8(entry.kind).is_some_and(EntryKind::may_precede_gap)
                && next < self.log.end_index()
                && self.entry(next)?.key > entry.key,
        )
    }

    /// Returns the next index.
    fn visit(&mut self, index: u64) -> Result<u64, OpenError> {
        let entry = self.entry(index)?;
        if let Some(lost) = self.losses.range_at(index) {
            return Ok(self.visit_lost(&entry, lost)?);
        }
        let log = self.log;
        let read = || poll_ready(log.read(index)).map(|record| record.value);
        let visited = match EntryKind::from_u8(entry.kind) {
            Some(EntryKind::Begin) => {
                OpenTransaction::decode_begin(&read()?).map(|open| self.begin(open))
            }
            Some(EntryKind::Producers) => Checkpoint::decode(&read()?, LogIndex(index))
                .ok()
                .map(|it| self.checkpoint(&it.transactions, Offset(entry.key))),
            Some(EntryKind::Data) if is_marker(&entry) => {
                MarkerNote::of(&read()?).map(|note| self.marker(&entry, &note))
            }
            Some(EntryKind::Data) if entry.flags & FLAG_TRANSACTION != 0 => self.batch(&read()?),
            Some(EntryKind::Filler) => {
                self.possible_begin = index;
                Some(())
            }
            Some(
                EntryKind::Data
                | EntryKind::Noop
                | EntryKind::Membership
                | EntryKind::Trim
                | EntryKind::Outcomes
                | EntryKind::Command,
            )
            | None => Some(()),
        };
        visited.ok_or(OpenError::Entry {
            index: LogIndex(index),
            what: "it does not match its kind and its flags",
        })?;
        Ok(index + 1)
    }

    fn begin(&mut self, open: OpenTransaction) {
        let end = open.first_offset;
        self.next_transaction(open.transaction.producer_id, end, end);
        self.open
            .insert(open.transaction.producer_id, vec![Fragment { open, end }]);
    }

    fn checkpoint(&mut self, table: &Table, end: Offset) {
        for open in table.open() {
            self.next_transaction(
                open.transaction.producer_id,
                open.first_offset,
                open.first_offset,
            );
        }
        self.end_all(end, end);
        let fragments =
            |&open: &OpenTransaction| (open.transaction.producer_id, vec![Fragment { open, end }]);
        self.open = table.open().map(fragments).collect();
    }

    fn marker(&mut self, entry: &EntryInfo, note: &MarkerNote) {
        let offset = Offset(entry.key);
        // Without a number, the first offset may be that of a fragment.
        let ended_before = if note.number == 0 {
            offset
        } else {
            note.first_offset
        };
        self.next_transaction(note.producer_id, note.first_offset, ended_before);
        self.end_all(note.stable_end, offset);
        if note.number == 0 && note.stable_end == Offset(0) {
            // An earlier discard may have put it in the place of another transaction's marker.
            self.add_place(entry.index, offset, 0, Some(outcome_of(entry)));
        }
    }

    /// `None`: it is invalid.
    fn batch(&mut self, batch: &Bytes) -> Option<()> {
        let header = BatchHeader::parse(batch).ok()?;
        if header.record_count == 0 {
            return Some(());
        }
        let open = orphan(&header)?;
        let end = Offset(open.first_offset.get() + 1);
        let last = self.open.get(&header.producer_id).and_then(|it| it.last());
        let continues = last.is_some_and(|last| {
            self.place_after(last)
                .is_none_or(|place| place.index >= self.possible_begin)
        });
        if last.is_some_and(|it| it.open.transaction.producer_epoch != header.producer_epoch) {
            self.next_transaction(header.producer_id, open.first_offset, open.first_offset);
        }
        let fragments = self.open.entry(header.producer_id).or_default();
        match fragments.last_mut() {
            Some(last) if continues => last.end = end,
            _ => fragments.push(Fragment { open, end }),
        }
        Some(())
    }

    fn place_after(&self, fragment: &Fragment) -> Option<&Place> {
        self.places
            .get(self.places.partition_point(|it| it.offset < fragment.end))
    }

    /// A transaction of the producer begins at `first`. Ends the fragments before it, and forgets the others, which belong to it.
    fn next_transaction(&mut self, id: i64, first: Offset, ended_before: Offset) {
        if let Some(mut fragments) = self.open.remove(&id)
            && let Some(ended) = split_ended(&mut fragments, first, ended_before)
        {
            self.unmarked.entry(id).or_default().push(ended);
        }
        if let Some(ended) = self.unmarked.get_mut(&id).and_then(|it| it.last_mut())
            && ended.last.open.first_offset < first
        {
            ended.limit = ended.limit.min(first);
            ended.ended_before = ended.ended_before.min(ended_before);
        }
    }

    /// Ends all fragments that begin below `stable_end`.
    fn end_all(&mut self, stable_end: Offset, ended_before: Offset) {
        self.open.retain(|id, fragments| {
            if let Some(ended) = split_ended(fragments, stable_end, ended_before) {
                self.unmarked.entry(*id).or_default().push(ended);
            }
            !fragments.is_empty()
        });
    }

    /// Returns the next index.
    fn visit_lost(&mut self, entry: &EntryInfo, lost: &LostRange) -> Result<u64, ReadError> {
        let is_unknown = |index| self.losses.is_unknown(LogIndex(index));
        let is_batch = EntryKind::stored_has_offsets(entry.kind);
        if is_marker(entry) {
            if self.recognize(entry).is_none() {
                self.add_place(entry.index, Offset(entry.key), 1, Some(outcome_of(entry)));
            }
        } else if is_unknown(entry.index) || (is_batch && is_unknown(entry.index + 1)) {
            return self.visit_unknown(entry, lost);
        } else if self.precedes_gap(entry)? {
            self.open.clear();
        } else if !is_batch {
            self.possible_begin = entry.index;
        }
        Ok(entry.index + 1)
    }

    /// Visits entries of which it is unknown how they share their offsets, and returns their end.
    fn visit_unknown(&mut self, first: &EntryInfo, lost: &LostRange) -> Result<u64, ReadError> {
        let mut end = first.index + 1;
        while let Some(run) = self.losses.run_at(end).filter(|it| it.kind.is_none()) {
            end = run.records.end;
        }
        let mut from = first.key.max(lost.offsets.start.get());
        if first.index > lost.entries.start {
            let before = self.entry(first.index - 1)?;
            from = from.max(before.key + u64::from(is_marker(&before)));
        }
        let to = if end < lost.entries.end {
            self.entry(end)?.key
        } else {
            lost.offsets.end.get()
        };
        let entries = end - first.index;
        let offsets = to.saturating_sub(from);
        // A marker has one offset, so further offsets need an entry of their own.
        let capacity = if offsets > entries {
            entries - 1
        } else {
            offsets
        };
        let was_end_of_log = to >= first.key + UNKNOWN_OFFSETS;
        if capacity > 0 || was_end_of_log {
            self.add_place(first.index, Offset(from), capacity, None);
        }
        self.possible_begin = end - 1;
        Ok(end)
    }

    fn add_place(&mut self, index: u64, offset: Offset, capacity: u64, outcome: Option<Outcome>) {
        self.places.push(Place {
            index,
            offset,
            capacity,
            used: 0,
            outcome,
        });
    }

    /// Ends the transaction that the remains of a lost marker name, if there is one.
    fn recognize(&mut self, entry: &EntryInfo) -> Option<()> {
        let length = usize::try_from(entry.length).ok()?;
        let remains = poll_ready(self.log.read_remains(entry.index, length))?;
        let mut all = self.open.values().flatten().map(|it| it.open);
        let open = all.find(|it| it.is_named_in(&remains, entry.checksum))?;
        self.next_transaction(
            open.transaction.producer_id,
            open.first_offset,
            open.first_offset,
        );
        let mut marker =
            LostMarker::new((entry.index, Offset(entry.key)), &open, outcome_of(entry));
        marker.ending.number = open.transaction.number;
        if marker.ending.outcome == Outcome::Abort {
            self.found.aborts.push(LostAbort {
                offsets: open.first_offset..marker.offset,
                is_undecided: false,
                has_replacement: true,
            });
        }
        self.found.replacements.push(marker);
        Some(())
    }

    fn finish(mut self) {
        for fragments in self.open.values() {
            let first = &fragments[0];
            if fragments.len() > 1
                || (first.open.transaction.is_orphan() && self.place_after(first).is_some())
            {
                self.found.ambiguous.push(first.open);
            }
        }
        let unmarked = self.unmarked.into_values().flatten().collect();
        self.found.assign(unmarked, &mut self.places);
    }
}

/// Removes the fragments that begin below an offset.
fn split_ended(
    fragments: &mut Vec<Fragment>,
    below: Offset,
    ended_before: Offset,
) -> Option<Unmarked> {
    let count = fragments.partition_point(|it| it.open.first_offset < below);
    let mut earlier: Vec<_> = fragments.drain(..count).collect();
    Some(Unmarked {
        last: earlier.pop()?,
        earlier,
        ended_before,
        limit: fragments
            .first()
            .map_or(ended_before, |next| next.open.first_offset),
    })
}

fn is_marker(entry: &EntryInfo) -> bool {
    EntryKind::stored_has_offsets(entry.kind) && entry.flags & FLAG_MARKER != 0
}

/// The outcome of the transaction that a marker has ended, if it has ended one.
fn outcome_of(marker: &EntryInfo) -> Outcome {
    match marker.flags & FLAG_ABORT {
        0 => Outcome::Commit,
        _ => Outcome::Abort,
    }
}
