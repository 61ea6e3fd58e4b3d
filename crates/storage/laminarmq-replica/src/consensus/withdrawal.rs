//! Lets a leader win the next term after it has removed its uncommitted entries, although its followers still have them.
//!
//! Only the leader of a term commits entries in it. So after it has stepped down, it has all entries that are committed before the
//! next term, which is what the comparison of logs must ensure. That does not hold for any later term.

use laminarmq::LogEnv;

use super::Consensus;
use crate::{LogPoint, PeerBody, PeerMessage, Term};

/// Number of election timeouts during which the replica ignores pre-votes. It is limited, because the replica may be unable to win.
const PRECEDENCE_TIMEOUTS: u32 = 10;

#[derive(Debug, Clone, Copy)]
pub(super) struct Withdrawal {
    last: LogPoint,
    precedence_ticks: u32,
}

impl Withdrawal {
    pub(super) fn tick(&mut self) {
        self.precedence_ticks = self.precedence_ticks.saturating_sub(1);
    }
}

impl<E: LogEnv> Consensus<E> {
    /// `last` was the last entry of this replica as leader.
    pub(crate) fn set_withdrawn(&mut self, last: Option<LogPoint>) {
        let precedence_ticks = PRECEDENCE_TIMEOUTS * self.election_ticks;
        self.withdrawn = last.map(|last| Withdrawal {
            last,
            precedence_ticks,
        });
    }

    fn withdrawn_before(&self, election: Term) -> Option<Withdrawal> {
        self.withdrawn
            .filter(|withdrawn| withdrawn.last.term.get() + 1 == election.get())
    }

    /// Names the former end of the log in a request for a vote.
    pub(super) fn claim_withdrawn(&self, message: &mut PeerMessage) {
        if let PeerBody::PreVote { last, .. } | PeerBody::Vote { last, .. } = &mut message.body
            && let Some(withdrawn) = self.withdrawn_before(message.term)
        {
            *last = withdrawn.last;
        }
    }

    /// Whether the message starts the election of a replica that would bring the entries back.
    pub(super) fn undoes_withdrawal(&self, message: &PeerMessage) -> bool {
        matches!(message.body, PeerBody::PreVote { .. })
            && message.term > self.term()
            && self
                .withdrawn_before(message.term)
                .is_some_and(|withdrawn| withdrawn.precedence_ticks > 0)
    }
}
