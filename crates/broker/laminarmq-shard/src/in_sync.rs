//! In-sync replicas (ISR), as the leader reports them.
//!
//! - In sync are the leader, and the voters that respond to it, follow it, know the current membership, and
//!   are not catching up. An append that waits for a replica that is catching up would wait long.
//! - The copy without a vote that an internal topic has on the second of two nodes is listed like a voter.
//! - The ISR grows immediately and shrinks only after a delay: a leader occasionally resets its record of
//!   active followers, and restores it with the next heartbeat response.

use laminarmq_replica::{Membership, ReplicaId};
use laminarmq_types::limits::HEARTBEAT_TICKS;

/// Number of ticks for which a replica stays in the ISR without being seen as a follower.
const FEWER_AFTER_TICKS: u32 = 2 * HEARTBEAT_TICKS + 1;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct InSync {
    /// The reported ISR: each replica with the number of consecutive ticks in which it was not seen as a
    /// follower. At most as many as there are members.
    reported: Vec<(ReplicaId, u32)>,
}

impl InSync {
    pub(super) fn contains(&self, id: ReplicaId) -> bool {
        self.reported.iter().any(|(reported, _)| *reported == id)
    }

    pub(super) fn len(&self) -> usize {
        self.reported.len()
    }

    /// Updates the ISR on a tick. Returns whether it changed.
    pub(super) fn see(
        &mut self,
        members: &Membership,
        non_voting: &[ReplicaId],
        follows: impl Fn(ReplicaId) -> bool,
    ) -> bool {
        let before = self.reported.len();
        self.reported.retain_mut(|(id, missed)| {
            *missed = if follows(*id) { 0 } else { *missed + 1 };
            let votes = members.voters.contains(id) || members.outgoing.contains(id);
            (votes || non_voting.contains(id)) && *missed <= FEWER_AFTER_TICKS
        });
        let mut is_news = self.reported.len() < before;
        for id in members
            .voters
            .iter()
            .chain(&members.outgoing)
            .chain(non_voting)
        {
            if !self.contains(*id) && follows(*id) {
                self.reported.push((*id, 0));
                is_news = true;
            }
        }
        is_news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn isr_shrinks_only_after_several_ticks() {
        let [one, two, three] = [1, 2, 3].map(ReplicaId);
        let members = Membership::of_voters([one, two, three]);
        let mut in_sync = InSync::default();
        assert!(in_sync.see(&members, &[], |_| true));
        assert!(!in_sync.see(&members, &[], |_| true));
        for _ in 0..FEWER_AFTER_TICKS {
            assert!(!in_sync.see(&members, &[], |id| id == one));
        }
        assert!(!in_sync.see(&members, &[], |_| true), "there all the time");
        for _ in 0..FEWER_AFTER_TICKS {
            assert!(!in_sync.see(&members, &[], |id| id != three));
        }
        assert!(in_sync.see(&members, &[], |id| id != three));
        assert_eq!(
            [one, two, three].map(|id| in_sync.contains(id)),
            [true, true, false]
        );
        assert!(in_sync.see(&members, &[], |_| true));
        assert_eq!(in_sync.len(), 3);
    }

    #[test]
    fn isr_lists_a_copy_without_a_vote_while_it_follows() {
        let [one, two] = [1, 2].map(ReplicaId);
        let members = Membership {
            learners: vec![two],
            ..Membership::of_voters([one])
        };
        let mut in_sync = InSync::default();
        in_sync.see(&members, &[two], |_| true);
        assert!(!in_sync.see(&members, &[two], |_| true) && in_sync.contains(two));
        for _ in 0..=FEWER_AFTER_TICKS {
            in_sync.see(&members, &[two], |id| id == one);
        }
        assert!(!in_sync.contains(two));
    }

    #[test]
    fn isr_tracks_each_voter_and_ignores_learners() {
        let [one, two, three] = [1, 2, 3].map(ReplicaId);
        let members = Membership::of_voters([one, two, three]);
        let mut in_sync = InSync::default();
        in_sync.see(&members, &[], |_| true);
        // Two replicas miss alternate ticks: both stay in sync.
        for tick in 0..4 * FEWER_AFTER_TICKS {
            let away = if tick.is_multiple_of(2) { two } else { three };
            assert!(!in_sync.see(&members, &[], |id| id != away));
        }
        let members = Membership {
            learners: vec![three],
            ..Membership::of_voters([one, two])
        };
        assert!(in_sync.see(&members, &[], |_| true));
        assert!(!in_sync.contains(three));
        // During a membership change the outgoing voters still vote.
        let members = Membership {
            outgoing: vec![one, three],
            ..Membership::of_voters([one, two])
        };
        assert!(in_sync.see(&members, &[], |_| true));
        assert_eq!(in_sync.len(), 3);
    }
}
