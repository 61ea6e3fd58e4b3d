//! Combines the rounds and the maintenance of one leadership into the [`TierCheck`] that limits evictions.

use crate::node::error::RoundError;
use laminarmq_types::tiering::{CheckedTiers, TierCheck};
use std::sync::{Mutex, MutexGuard};

pub(crate) struct TierTrust(Mutex<State>);

struct State {
    check: TierCheck,
    /// Whether no point was written since the last doubt. The newest one may then lack a part of the tiers.
    awaits_point: bool,
    doubts: u64,
    /// Whether a check has begun a repair. Evictions wait until another one has seen its result in a point.
    has_repair: bool,
}

/// A check that has begun after this number of doubts, and after a point that followed them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct BegunCheck(u64);

impl TierTrust {
    /// Continues with what the node has heard last.
    pub(crate) fn new(check: TierCheck) -> Self {
        Self(Mutex::new(State {
            awaits_point: check == TierCheck::Needed,
            doubts: 0,
            has_repair: false,
            check,
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }

    pub(crate) fn current(&self) -> TierCheck {
        self.state().check.clone()
    }

    pub(crate) fn note_failed_round(&self, error: &RoundError) {
        if error.doubts_store() {
            return self.note_doubt();
        }
        let mut state = self.state();
        if error.is_outage() && state.check == TierCheck::Pending {
            state.check = TierCheck::Postponed;
        }
    }

    pub(crate) fn note_doubt(&self) {
        let mut state = self.state();
        state.check = TierCheck::Needed;
        state.awaits_point = true;
        state.doubts += 1;
    }

    pub(crate) fn note_point(&self) {
        self.state().awaits_point = false;
    }

    pub(crate) fn note_repair(&self) {
        self.state().has_repair = true;
    }

    /// Returns whether a repair has begun since the last call.
    pub(crate) fn take_repair(&self) -> bool {
        std::mem::take(&mut self.state().has_repair)
    }

    /// Call it after a point of a cluster without tiered topics, which has nothing to check.
    pub(crate) fn pass(&self) {
        self.state().check = TierCheck::passed();
    }

    /// `None`: a check that begins now cannot end the doubt.
    pub(crate) fn begin_check(&self) -> Option<BegunCheck> {
        let state = self.state();
        (!state.awaits_point).then_some(BegunCheck(state.doubts))
    }

    /// Returns the result if it is news, and if no round has raised a doubt meanwhile.
    pub(crate) fn end_check(&self, begun: BegunCheck, tiers: CheckedTiers) -> Option<TierCheck> {
        let mut state = self.state();
        let check = TierCheck::Done(tiers);
        if begun != BegunCheck(state.doubts) || state.check == check {
            return None;
        }
        state.check.clone_from(&check);
        Some(check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::StoreError;

    fn outage() -> RoundError {
        RoundError::Backup(StoreError::Transient("no response".to_owned()).into())
    }

    #[test]
    fn only_a_check_after_the_next_point_ends_a_doubt() {
        let trust = TierTrust::new(TierCheck::passed());
        let earlier = trust.begin_check().unwrap();
        trust.note_failed_round(&RoundError::Vanished(0));
        trust.note_failed_round(&outage());
        assert!(trust.begin_check().is_none());
        trust.note_point();
        trust.end_check(earlier, CheckedTiers::default());
        assert_eq!(trust.current(), TierCheck::Needed);
        trust.end_check(trust.begin_check().unwrap(), CheckedTiers::default());
        assert_eq!(trust.current(), TierCheck::passed());
    }

    #[test]
    fn outage_after_a_start_replaces_no_known_doubt() {
        let trust = TierTrust::new(TierCheck::Pending);
        trust.note_failed_round(&outage());
        let heard_over = |mut known: TierCheck| {
            known.update(trust.current());
            known
        };
        assert_eq!(heard_over(TierCheck::Pending), TierCheck::Postponed);
        assert_eq!(heard_over(TierCheck::Needed), TierCheck::Needed);
    }
}
