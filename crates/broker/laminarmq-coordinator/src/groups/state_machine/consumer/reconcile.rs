//! Moves one member towards its target.

use super::ConsumerStep;
use crate::groups::consumer_record::{ConsumerMember, Current, Grants, Partitions};
use crate::groups::timers::Timer;
use std::sync::Arc;

impl<R> ConsumerStep<'_, R> {
    /// `known_epoch` and `owned` are what the member has reported; without `owned`, it may own all that it holds. Returns whether its
    /// epoch or its assignment has changed.
    pub(super) fn reconcile(
        &mut self,
        id: &Arc<str>,
        known_epoch: i32,
        owned: Option<&Partitions>,
    ) -> bool {
        let member = self.member(id);
        let epoch = self.group.header().assignment_epoch;
        if member.is_reconciled(epoch) || may_own_any(owned, &member.current.revoking) {
            return false;
        }
        let next = next_state(member, (known_epoch, epoch), owned, self.group.held());
        if next == member.current {
            return false;
        }
        let has_changed =
            next.epoch != member.current.epoch || next.assigned != member.current.assigned;
        // A further revocation has a deadline of its own.
        self.timers
            .cancel(self.name, Timer::Revocation(id.to_string()));
        self.group.set_current(id, next);
        self.watch_revocation(id);
        has_changed
    }
}

fn may_own_any(owned: Option<&Partitions>, revoked: &Grants) -> bool {
    revoked
        .keys()
        .any(|key| owned.is_none_or(|owned| owned.contains(key)))
}

/// The member has given up all partitions that it was revoking.
fn next_state(
    member: &ConsumerMember,
    (known_epoch, epoch): (i32, i32),
    owned: Option<&Partitions>,
    held: &Partitions,
) -> Current {
    let ConsumerMember {
        current, target, ..
    } = member;
    let grants = current.assigned.iter().map(|(key, epoch)| (*key, *epoch));
    let (mut assigned, revoking): (Grants, Grants) =
        grants.partition(|(key, _)| target.contains(key));
    if may_own_any(owned, &revoking) {
        return Current {
            assigned,
            revoking,
            ..*current
        };
    }
    let is_free = |key| !held.contains(key) || current.revoking.contains_key(key);
    assigned.extend(
        target
            .iter()
            .filter(|key| is_free(*key))
            .map(|key| (*key, epoch)),
    );
    Current {
        epoch,
        previous_epoch: if epoch == current.epoch {
            current.previous_epoch
        } else {
            known_epoch
        },
        is_waiting: assigned.len() < target.len(),
        assigned,
        revoking: Grants::new(),
    }
}
