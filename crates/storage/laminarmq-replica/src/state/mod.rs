//! Persistent Raft state of a group (term, vote, membership, log start) and the file that stores
//! it.

mod file;
mod frame;
mod fs;

pub use file::{RaftStateFile, StateError, StateRecovery, StateWriteError};
pub use fs::{StateDir, StateFs};

use thiserror::Error;

use crate::membership::{MembershipAt, MembershipError};
use crate::wire::{Cursor, Decode, Short};
use crate::{GroupId, LogIndex, Membership, Offset, ReplicaId, Term};

/// The start of a group's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct LogStart {
    /// Index of the first entry that is kept; 1 for a log that was never trimmed.
    pub index: LogIndex,
    /// The term of the entry before it; 0 before index 1.
    pub prev_term: Term,
    /// The offset of the first data entry that is kept.
    pub offset: Offset,
}

impl Default for LogStart {
    fn default() -> Self {
        Self {
            index: LogIndex(1),
            prev_term: Term(0),
            offset: Offset(0),
        }
    }
}

/// The persistent Raft state of a group, apart from its log.
///
/// It is saved when the term, the vote, the members or the log start change, and when a segment is
/// rolled. `commit` is only included: it is a lower bound, and never a reason to save.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupState {
    /// The id of the group.
    pub group: GroupId,
    /// The id of the replica. The state of another replica is rejected.
    pub replica: ReplicaId,
    /// The latest known term.
    pub term: Term,
    /// The replica that received this replica's vote in `term`.
    pub vote: Option<ReplicaId>,
    /// Entries up to this index (inclusive) are committed.
    pub commit: LogIndex,
    /// The members, including all changes up to `commit`.
    pub membership: MembershipAt,
    /// The start of the log.
    pub start: LogStart,
    /// Whether the replica may be missing entries that it acknowledged, and had not recovered them when this was saved.
    /// It does not vote until it has.
    pub in_doubt: bool,
}

/// Why a group state cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum StateDecodeError {
    #[error("ends too early")]
    Short,
    #[error("term {0} is past the last one")]
    Term(u32),
    #[error("replica id 0")]
    Replica,
    #[error("the log starts at index 0")]
    Start,
    #[error("membership: {0}")]
    Membership(#[from] MembershipError),
}

impl From<Short> for StateDecodeError {
    fn from(Short: Short) -> Self {
        Self::Short
    }
}

impl GroupState {
    /// The initial state of a new replica.
    #[must_use]
    pub fn first(group: GroupId, replica: ReplicaId, members: Membership) -> Self {
        Self {
            group,
            replica,
            term: Term(0),
            vote: None,
            commit: LogIndex(0),
            membership: MembershipAt {
                index: LogIndex(0),
                members,
            },
            start: LogStart::default(),
            in_doubt: false,
        }
    }

    /// Returns the state of a new replica that takes over the log of this one.
    ///
    /// The log stays valid, because replicas never disagree about the entry of an index and a term. The vote and the
    /// acknowledgements of this replica do not count for the new one, which is not a member of the group yet.
    #[must_use]
    pub fn taken_over_by(self, replica: ReplicaId) -> Self {
        Self {
            replica,
            vote: None,
            in_doubt: false,
            ..self
        }
    }

    /// Appends the encoded state to `out`, without `in_doubt`, which is determined by the kind of the change; see
    /// `docs/formats/raft-state.md`.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.group.get().to_le_bytes());
        out.extend_from_slice(&self.replica.get().to_le_bytes());
        out.extend_from_slice(&self.vote.map_or(0, ReplicaId::get).to_le_bytes());
        out.extend_from_slice(&self.commit.get().to_le_bytes());
        out.extend_from_slice(&self.start.index.get().to_le_bytes());
        out.extend_from_slice(&self.start.offset.get().to_le_bytes());
        out.extend_from_slice(&self.membership.index.get().to_le_bytes());
        out.extend_from_slice(&self.term.get().to_le_bytes());
        out.extend_from_slice(&self.start.prev_term.get().to_le_bytes());
        self.membership.members.encode(out);
    }

    /// Decodes and checks a state at the front of `cursor`. `in_doubt` is determined by the kind of the change.
    pub(crate) fn decode(
        cursor: &mut Cursor<'_>,
        in_doubt: bool,
    ) -> Result<Self, StateDecodeError> {
        let group = GroupId(cursor.u64()?);
        let replica = ReplicaId(cursor.u64()?);
        let vote = Some(ReplicaId(cursor.u64()?)).filter(|id| id.get() != 0);
        let commit = LogIndex(cursor.u64()?);
        let start_index = LogIndex(cursor.u64()?);
        let offset = Offset(cursor.u64()?);
        let membership_index = LogIndex(cursor.u64()?);
        let term = term(cursor.u32()?)?;
        let prev_term = self::term(cursor.u32()?)?;
        if replica.get() == 0 {
            return Err(StateDecodeError::Replica);
        }
        if start_index.get() == 0 {
            return Err(StateDecodeError::Start);
        }
        let members = Membership::decode(cursor)?;
        Ok(Self {
            group,
            replica,
            term,
            vote,
            commit,
            membership: MembershipAt {
                index: membership_index,
                members,
            },
            start: LogStart {
                index: start_index,
                prev_term,
                offset,
            },
            in_doubt,
        })
    }
}

fn term(number: u32) -> Result<Term, StateDecodeError> {
    if number > Term::MAX.get() {
        return Err(StateDecodeError::Term(number));
    }
    Ok(Term(number))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn sample(group: u64, term: u32) -> GroupState {
        GroupState {
            term: Term(term),
            vote: Some(ReplicaId(2)),
            commit: LogIndex(40),
            membership: MembershipAt {
                index: LogIndex(7),
                members: Membership::of_voters([1, 2, 3].map(ReplicaId)),
            },
            start: LogStart {
                index: LogIndex(30),
                prev_term: Term(2),
                offset: Offset(900),
            },
            ..GroupState::first(GroupId(group), ReplicaId(1), Membership::default())
        }
    }

    #[test]
    fn round_trip_and_every_prefix_is_short() {
        let mut bytes = Vec::new();
        sample(5, 3).encode(&mut bytes);
        assert_eq!(
            GroupState::decode(&mut Cursor::new(&bytes), false),
            Ok(sample(5, 3))
        );
        for end in 0..bytes.len() {
            let got = GroupState::decode(&mut Cursor::new(&bytes[..end]), false);
            assert!(
                matches!(
                    got,
                    Err(StateDecodeError::Short
                        | StateDecodeError::Membership(MembershipError::Short))
                ),
                "{end} bytes: {got:?}"
            );
        }
    }

    #[test]
    fn impossible_numbers_are_refused() {
        let decode = |state: &GroupState| {
            let mut bytes = Vec::new();
            state.encode(&mut bytes);
            GroupState::decode(&mut Cursor::new(&bytes), false)
        };
        let past = sample(5, Term::MAX.get() + 1);
        assert_eq!(
            decode(&past),
            Err(StateDecodeError::Term(Term::MAX.get() + 1))
        );
        let nobody = GroupState {
            replica: ReplicaId(0),
            ..sample(5, 1)
        };
        assert_eq!(decode(&nobody), Err(StateDecodeError::Replica));
        let mut nowhere = sample(5, 1);
        nowhere.start.index = LogIndex(0);
        assert_eq!(decode(&nowhere), Err(StateDecodeError::Start));
    }
}
