//! Payloads of entries that are not in the log yet.
//!
//! The raft crate handles only the kind of each proposed or received entry; the payload waits here under
//! the index and the term of that entry. The queue is in the order of the log, and a payload that the
//! raft crate skips was superseded. It is empty after each `Ready` of the raft crate.

use std::collections::VecDeque;
use std::ops::RangeBounds;

use laminarmq_kafka::batch::{BatchHeader, CheckedBatch};

use crate::import::ImportedBatch;
use crate::{Ending, EntryKind, LogIndex, LogPoint, Offset, Payload, Term, Token};

/// The payload of an entry that is to be appended.
#[derive(Debug)]
pub(crate) enum Waiting {
    /// A batch that was proposed to this replica; its header is written when its offset is known.
    Batch(CheckedBatch),
    /// A batch that was proposed with its offsets.
    Imported(Box<ImportedBatch>),
    /// A checkpoint of the producer state, created when its index is known.
    Checkpoint,
    /// A marker, created when its offset is known.
    Marker(Box<Ending>),
    /// Another entry that was proposed to this replica.
    Own(EntryKind, Payload),
    /// An entry received from the leader.
    Sent {
        kind: EntryKind,
        flags: u8,
        payload: Payload,
        /// The validated header, if the entry is a batch.
        header: Option<BatchHeader>,
    },
}

impl Waiting {
    fn kind(&self) -> EntryKind {
        match self {
            Self::Batch(_) | Self::Imported(_) | Self::Marker(_) => EntryKind::Data,
            Self::Checkpoint => EntryKind::Producers,
            Self::Own(kind, _) | Self::Sent { kind, .. } => *kind,
        }
    }

    #[inline]
    fn bytes(&self) -> u64 {
        match self {
            Self::Batch(batch) => batch.size() as u64,
            Self::Imported(batch) => batch.size() as u64,
            Self::Checkpoint | Self::Marker(_) => 0,
            Self::Own(_, payload) | Self::Sent { payload, .. } => payload.len() as u64,
        }
    }
}

/// A queued payload and its expected position in the log.
#[derive(Debug)]
pub(crate) struct Queued {
    pub(crate) at: LogPoint,
    /// The offset after the entry, if it is appended at `at`.
    pub(crate) next_offset: Offset,
    pub(crate) token: Option<Token>,
    pub(crate) waiting: Waiting,
}

/// The payload queue of one replica.
#[derive(Debug, Default)]
pub(crate) struct PayloadQueue {
    queued: VecDeque<Queued>,
    bytes: u64,
    /// The tokens of the payloads that were dropped.
    superseded: Vec<Token>,
}

impl PayloadQueue {
    #[inline]
    pub(crate) fn free_spare_capacity(&mut self) {
        crate::memory::free_spare_capacity(&mut self.queued);
    }

    /// Size of the queued payloads in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queued.is_empty()
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &Waiting> {
        self.queued.iter().map(|queued| &queued.waiting)
    }

    /// Adds the payload of an entry that the raft crate has accepted, and that replaces all from its index on.
    #[inline]
    pub(crate) fn push(
        &mut self,
        at: LogPoint,
        next_offset: Offset,
        token: Option<Token>,
        waiting: Waiting,
    ) {
        if self.queued.back().is_some_and(|it| it.at.index >= at.index) {
            self.drop_range(self.queued.partition_point(|it| it.at.index < at.index)..);
        }
        self.bytes += waiting.bytes();
        self.queued.push_back(Queued {
            at,
            next_offset,
            token,
            waiting,
        });
    }

    /// The offset after the entry at that position, if it is queued.
    pub(crate) fn offset_after(&self, index: LogIndex, term: Term) -> Option<Offset> {
        let at = LogPoint { index, term };
        self.queued
            .iter()
            .rev()
            .find(|queued| queued.at == at)
            .map(|queued| queued.next_offset)
    }

    /// The kind of the entry at that position, if it is queued.
    pub(crate) fn kind_at(&self, at: LogPoint) -> Option<EntryKind> {
        let queued = self.queued.iter().rev().find(|queued| queued.at == at)?;
        Some(queued.waiting.kind())
    }

    /// The offset after the last queued entry.
    #[inline]
    pub(crate) fn last_offset(&self) -> Option<Offset> {
        self.queued.back().map(|queued| queued.next_offset)
    }

    /// Removes and returns the payload of this entry.
    #[inline]
    pub(crate) fn take(&mut self, at: LogPoint) -> Option<Queued> {
        if self.queued.front()?.at != at {
            self.drop_range(..self.queued.iter().position(|it| it.at == at)?);
        }
        self.bytes -= self.queued[0].waiting.bytes();
        self.queued.pop_front()
    }

    /// Drops all payloads. Returns their tokens, and those of all that were superseded since the last call.
    #[inline]
    pub(crate) fn clear(&mut self) -> Vec<Token> {
        if !self.is_empty() {
            self.drop_range(..);
        }
        std::mem::take(&mut self.superseded)
    }

    #[cold]
    fn drop_range(&mut self, range: impl RangeBounds<usize>) {
        for queued in self.queued.drain(range) {
            self.bytes -= queued.waiting.bytes();
            self.superseded.extend(queued.token);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn point(index: u64, term: u32) -> LogPoint {
        LogPoint {
            index: LogIndex(index),
            term: Term(term),
        }
    }

    fn push(queue: &mut PayloadQueue, at: LogPoint, token: u64) {
        let waiting = Waiting::Own(
            EntryKind::Command,
            Payload::whole(Bytes::from_static(b"abc")),
        );
        queue.push(at, Offset(token * 10), Some(Token(token)), waiting);
    }

    #[test]
    fn skipped_payloads_are_superseded() {
        let mut queue = PayloadQueue::default();
        (0..5).for_each(|index| push(&mut queue, point(index, 1), index));
        assert_eq!(queue.bytes(), 15);
        let taken = queue.take(point(2, 1)).expect("waits");
        assert_eq!(taken.token, Some(Token(2)));
        assert_eq!(queue.bytes(), 6);
        assert_eq!(queue.clear(), [0, 1, 3, 4].map(Token));
        assert_eq!((queue.bytes(), queue.is_empty()), (0, true));
        assert!(queue.take(point(3, 1)).is_none());
    }

    #[test]
    fn an_entry_replaces_those_from_its_index_on() {
        let mut queue = PayloadQueue::default();
        (6..9).for_each(|index| push(&mut queue, point(index, 1), index));
        push(&mut queue, point(7, 2), 20);
        assert_eq!(queue.offset_after(LogIndex(6), Term(1)), Some(Offset(60)));
        assert_eq!(queue.offset_after(LogIndex(7), Term(2)), Some(Offset(200)));
        assert_eq!(queue.offset_after(LogIndex(7), Term(1)), None);
        assert_eq!((queue.last_offset(), queue.bytes()), (Some(Offset(200)), 6));
        assert_eq!(queue.clear(), [7, 8, 6, 20].map(Token));
    }
}
