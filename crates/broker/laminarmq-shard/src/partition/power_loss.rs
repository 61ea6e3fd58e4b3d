//! Keeps consumer groups from skipping records after a power loss.
//!
//! With `flush=os`, a power loss can take records that groups have read and committed, and their offsets are given out again. So a
//! leader that may follow such a loss keeps its batches in the backlog until the node has lowered the groups to the end of the log.
//!
//! A record is lost only if a quorum has lost it. Every election then has a voter that was in doubt, and that has asked all others
//! for their logs. So each possible leader has either lost its power itself, or has received such a request.

use laminarmq::LogEnv;
use laminarmq_replica::{Flush, OffsetAnswer, OffsetQuery, PeerBody, PeerMessage, Replica, Term};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PowerLoss {
    None,
    /// Records of this term or an earlier one may be lost.
    Possible(Term),
    /// The groups are lowered, and the backlog has not been proposed yet.
    Handled,
}

fn can_lose_records<E: LogEnv>(replica: &Replica<E>) -> bool {
    replica.flush() == Flush::Os && !replica.has_state_machine()
}

impl PowerLoss {
    pub(super) fn at_open<E: LogEnv>(replica: &Replica<E>) -> Self {
        if can_lose_records(replica) && replica.was_opened_after_loss() {
            Self::Possible(replica.leader_epoch())
        } else {
            Self::None
        }
    }

    /// A leader that receives the request has all committed records.
    #[inline]
    pub(super) fn observe<E: LogEnv>(&mut self, replica: &Replica<E>, message: &PeerMessage) {
        if matches!(message.body, PeerBody::LogStatusRequest { .. })
            && can_lose_records(replica)
            && !replica.is_leader()
        {
            *self = Self::Possible(replica.leader_epoch().max(message.term));
        }
    }

    /// A mirror gets the same records at those offsets again.
    #[inline]
    pub(super) fn may_await_groups(self, replica: &Replica<impl LogEnv>) -> bool {
        matches!(self, Self::Possible(_))
            && (replica.is_leader() || replica.leader().is_none())
            && !replica.is_mirror()
    }

    #[inline]
    pub(super) fn awaits_groups(self, replica: &Replica<impl LogEnv>) -> bool {
        self.may_await_groups(replica) && replica.is_leader()
    }

    /// A marker takes an offset, which the next leader would take for a sign that the groups were lowered.
    pub(crate) fn holds_back_markers(self, replica: &Replica<impl LogEnv>) -> bool {
        self.awaits_groups(replica) && replica.members().voters.len() > 1
    }

    pub(super) fn groups_lowered(&mut self, replica: &Replica<impl LogEnv>, term: Term) {
        if self.awaits_groups(replica) && replica.leader_epoch() == term {
            *self = Self::Handled;
        }
    }

    /// Returns whether the wait for the groups has just ended.
    pub(super) fn end_wait_for_groups(&mut self, replica: &Replica<impl LogEnv>) -> bool {
        let has_ended = match *self {
            Self::None => false,
            Self::Possible(term) => replica.is_leader() && Self::was_written_after(replica, term),
            Self::Handled => true,
        };
        if has_ended {
            *self = Self::None;
        }
        has_ended
    }

    /// Whether a leader between that term and this one has taken records, and so has handled the loss.
    fn was_written_after(replica: &Replica<impl LogEnv>, term: Term) -> bool {
        let end = |term| match replica.offset_for(OffsetQuery::EndOfEpoch(term)) {
            Ok(OffsetAnswer::Found(found)) => Some(found.offset),
            _ => None,
        };
        let previous = Term(replica.leader_epoch().get().saturating_sub(1));
        end(term)
            .zip(end(previous))
            .is_some_and(|(before, after)| before < after)
    }
}
