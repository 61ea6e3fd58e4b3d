//! Kinds and flags of log entries, as stored in their index entries.
//!
//! One table says how repair and compaction treat each kind. Other code asks it, or matches all kinds.

/// The kind of a log entry. The numbers are part of the on-disk format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum EntryKind {
    /// One Kafka record batch. The only kind that uses offsets.
    Data = 1,
    /// The empty entry with which a leader starts its term, or [pads its log](crate::Replica::pad_to_members_entry).
    Noop = 2,
    /// A membership change ([`crate::MembershipChange`]).
    Membership = 3,
    /// Moves the log start offset of the group.
    Trim = 4,
    /// A command for the group's state machine; opaque to this crate.
    Command = 5,
    /// A checkpoint of the producer state: the idempotent producers whose batches are before this
    /// entry.
    Producers = 6,
    /// Replaces a batch or a checkpoint that compaction has removed. It has no bytes, and the offsets of the batch are skipped:
    /// the next batch states its own.
    Filler = 7,
    /// Opens a transaction of a producer, before its first batch.
    Begin = 8,
    /// What a share group has done with records ([`crate::queues::Update`]).
    Outcomes = 9,
}

/// What an entry changes, and therefore what waits while it is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Nothing,
    /// The [derived state](crate::derived_state), when it is appended. A leader that lacks it proposes nothing.
    OnAppend,
    /// The replica or its state machine, when it is committed. A replica that lacks it applies no later entry.
    OnCommit,
}

/// What compaction does with an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compaction {
    Keeps,
    RemovesRecords,
    /// It becomes a filler once a durable checkpoint follows it, and a batch in its segment.
    RemovesBeforeCheckpoint,
    /// The same without such a batch, for entries that can fill whole segments.
    RemovesAllBeforeCheckpoint,
    HasRemoved,
}

/// Whether an operator may discard an entry of which no copy is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Discard {
    Allowed,
    /// Other replicas may have applied it.
    IfOnlyMember,
}

/// How replicas treat the entries of one kind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Treatment {
    pub(crate) effect: Effect,
    pub(crate) compaction: Compaction,
    pub(crate) discard: Discard,
}

impl Compaction {
    /// For the number that the log stores. Entries of unknown kinds are kept.
    pub(crate) fn of_stored(number: u8) -> Self {
        EntryKind::from_u8(number).map_or(Self::Keeps, |kind| kind.treatment().compaction)
    }
}

impl EntryKind {
    pub(crate) const fn treatment(self) -> Treatment {
        use Compaction::{
            HasRemoved, Keeps, RemovesAllBeforeCheckpoint, RemovesBeforeCheckpoint, RemovesRecords,
        };
        use Discard::{Allowed, IfOnlyMember};
        use Effect::{Nothing, OnAppend, OnCommit};
        let (effect, compaction, discard) = match self {
            Self::Data => (OnAppend, RemovesRecords, Allowed),
            Self::Producers | Self::Begin => (OnAppend, RemovesBeforeCheckpoint, Allowed),
            Self::Outcomes => (OnAppend, RemovesAllBeforeCheckpoint, Allowed),
            Self::Membership | Self::Command => (OnCommit, Keeps, IfOnlyMember),
            Self::Trim => (OnCommit, Keeps, Allowed),
            Self::Noop => (Nothing, Keeps, Allowed),
            Self::Filler => (Nothing, HasRemoved, Allowed),
        };
        Treatment {
            effect,
            compaction,
            discard,
        }
    }

    /// The kind with this number, or `None` if it is unknown.
    #[must_use]
    pub const fn from_u8(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::Data),
            2 => Some(Self::Noop),
            3 => Some(Self::Membership),
            4 => Some(Self::Trim),
            5 => Some(Self::Command),
            6 => Some(Self::Producers),
            7 => Some(Self::Filler),
            8 => Some(Self::Begin),
            9 => Some(Self::Outcomes),
            _ => None,
        }
    }

    /// Whether the entry is a record batch, and so has offsets.
    #[must_use]
    pub const fn has_offsets(self) -> bool {
        matches!(self, Self::Data)
    }

    /// As [`Self::has_offsets`], for the number that the log stores.
    #[must_use]
    pub fn stored_has_offsets(number: u8) -> bool {
        Self::from_u8(number).is_some_and(Self::has_offsets)
    }

    /// Whether a batch after this entry may skip offsets. A checkpoint or a begin can follow fillers if it came from a later
    /// leader that had not removed it.
    pub(crate) const fn may_precede_gap(self) -> bool {
        match self.treatment().compaction {
            Compaction::HasRemoved
            | Compaction::RemovesBeforeCheckpoint
            | Compaction::RemovesAllBeforeCheckpoint => true,
            Compaction::Keeps | Compaction::RemovesRecords => false,
        }
    }

    /// The number on disk and in messages between replicas.
    #[must_use]
    pub const fn as_u8(self) -> u8 {
        self as u8
    }
}

/// Entry flag: every replica rolls to a new write segment before it appends this entry.
pub const FLAG_ROLL: u8 = 1;
/// Entry flag: a batch of an idempotent producer. Only entries with this flag are read to rebuild
/// the producer state when a log is opened.
pub const FLAG_PRODUCER: u8 = 2;
/// Entry flag: a batch of a transaction, other than its marker.
pub const FLAG_TRANSACTION: u8 = 4;

/// Entry flag: the marker that ends a transaction.
pub const FLAG_MARKER: u8 = 8;

/// Entry flag: a marker that aborts a transaction which was open in this partition.
pub const FLAG_ABORT: u8 = 16;

/// All known flags. Entries from peers with other flags are rejected.
pub const FLAGS_KNOWN: u8 = FLAG_ROLL | FLAG_PRODUCER | FLAG_TRANSACTION | FLAG_MARKER | FLAG_ABORT;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_round_trip_and_nothing_else_is_a_kind() {
        for number in 0..=u8::MAX {
            match EntryKind::from_u8(number) {
                Some(kind) => assert_eq!(kind.as_u8(), number),
                None => assert!(!(1..=9).contains(&number)),
            }
        }
    }
}
