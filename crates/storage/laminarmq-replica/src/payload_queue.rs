//! Payloads of entries that are not in the log yet.
//!
//! The raft crate handles only a number for each proposed or received entry; the payload waits here
//! under that number. Numbers increase, also in the order in which the raft crate returns entries
//! for the log. A payload that is skipped was therefore superseded, and is dropped. The queue is
//! empty after each `Ready` of the raft crate.

use std::collections::VecDeque;

use laminarmq_kafka::batch::{BatchHeader, CheckedBatch};

use crate::import::ImportedBatch;
use crate::{Ending, EntryKind, LogIndex, LogPoint, Offset, Payload, Term, Token};

/// The payload of an entry that is to be appended.
#[derive(Debug)]
pub(crate) enum Waiting {
    /// A batch that was proposed to this replica; its header is written when its offset is known.
    Batch(Box<CheckedBatch>),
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
    number: u64,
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
    next_number: u64,
    bytes: u64,
}

impl PayloadQueue {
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

    /// The number of the next payload.
    pub(crate) fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Adds a payload and returns its number.
    pub(crate) fn push(
        &mut self,
        at: LogPoint,
        next_offset: Offset,
        token: Option<Token>,
        waiting: Waiting,
    ) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        self.bytes += waiting.bytes();
        self.queued.push_back(Queued {
            number,
            at,
            next_offset,
            token,
            waiting,
        });
        number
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
    pub(crate) fn last_offset(&self) -> Option<Offset> {
        self.queued.back().map(|queued| queued.next_offset)
    }

    /// Removes and returns the payload with this number. The tokens of skipped payloads are added
    /// to `superseded`.
    pub(crate) fn take(&mut self, number: u64, superseded: &mut Vec<Token>) -> Option<Queued> {
        while let Some(queued) = self.queued.pop_front() {
            self.bytes -= queued.waiting.bytes();
            if queued.number == number {
                return Some(queued);
            }
            superseded.extend(queued.token);
        }
        None
    }

    /// Drops all payloads.
    pub(crate) fn clear(&mut self, superseded: &mut Vec<Token>) {
        superseded.extend(self.queued.drain(..).filter_map(|queued| queued.token));
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn push(queue: &mut PayloadQueue, index: u64, token: u64) -> u64 {
        let at = LogPoint {
            index: LogIndex(index),
            term: Term(1),
        };
        let waiting = Waiting::Own(
            EntryKind::Command,
            Payload::whole(Bytes::from_static(b"abc")),
        );
        queue.push(at, Offset(index * 10), Some(Token(token)), waiting)
    }

    #[test]
    fn skipped_payloads_are_superseded() {
        let mut queue = PayloadQueue::default();
        let numbers: Vec<_> = (0..5).map(|i| push(&mut queue, i, i)).collect();
        assert_eq!(queue.bytes(), 15);
        let mut superseded = Vec::new();
        let taken = queue.take(numbers[2], &mut superseded).expect("waits");
        assert_eq!(taken.token, Some(Token(2)));
        assert_eq!(superseded, [Token(0), Token(1)]);
        assert_eq!(queue.bytes(), 6);
        queue.clear(&mut superseded);
        assert_eq!(superseded, [0, 1, 3, 4].map(Token));
        assert_eq!((queue.bytes(), queue.is_empty()), (0, true));
        assert!(queue.take(numbers[3], &mut superseded).is_none());
    }

    #[test]
    fn the_newest_entry_at_a_place_counts() {
        let mut queue = PayloadQueue::default();
        push(&mut queue, 7, 0);
        let at = LogPoint {
            index: LogIndex(7),
            term: Term(2),
        };
        let waiting = Waiting::Own(EntryKind::Command, Payload::default());
        queue.push(at, Offset(99), None, waiting);
        assert_eq!(queue.offset_after(LogIndex(7), Term(2)), Some(Offset(99)));
        assert_eq!(queue.offset_after(LogIndex(7), Term(1)), Some(Offset(70)));
        assert_eq!(queue.offset_after(LogIndex(7), Term(3)), None);
        assert_eq!(queue.last_offset(), Some(Offset(99)));
    }
}
