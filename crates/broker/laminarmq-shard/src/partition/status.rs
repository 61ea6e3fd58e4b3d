//! Publishes the status of the partition: offsets, leader and in-sync replicas.

use super::power_loss::PowerLoss;
use super::{Outputs, Partition};
use crate::in_sync::InSync;
use crate::{Output, PartitionStatus, Readiness, ShardTypeConfig};
use laminarmq_replica::Offset;

impl<O: ShardTypeConfig> Partition<O> {
    /// Publishes the changed status, and reports the partition as ready once the commit index is known.
    #[inline]
    pub(super) fn publish_status(&mut self, out: &mut Outputs<O>) {
        let is_waiting = self.power_loss != PowerLoss::None || self.assigning.is_some();
        let steady = self.replica.steady_state().filter(|_| !is_waiting);
        if steady.is_some() && steady == self.steady {
            self.publish_high_watermark(out);
            debug_assert_eq!(Some(self.status()), self.reported);
            debug_assert!(!self.size.has_moved(self.replica.log()) && !self.in_sync_moved);
        } else {
            self.steady = steady;
            self.publish_changes(out);
        }
    }

    /// Nothing else changes in the steady state.
    fn publish_high_watermark(&mut self, out: &mut Outputs<O>) {
        let high_watermark = self.replica.high_watermark();
        let status = self.reported.as_mut().expect("it precedes a steady state");
        if status.high_watermark != Some(high_watermark) {
            (status.high_watermark, status.readable_end) = (Some(high_watermark), high_watermark);
            status.log_bytes = self.size.of(self.replica.log());
            out.push(Output::Status {
                group: self.group,
                status: *status,
            });
        }
    }

    #[inline(never)]
    fn publish_changes(&mut self, out: &mut Outputs<O>) {
        let leads = self.replica.is_leader();
        let epoch = self.replica.leader_epoch();
        if self
            .reported
            .is_none_or(|reported| (reported.leads, reported.epoch) != (leads, epoch))
        {
            self.in_sync = InSync::default();
            self.see_in_sync();
            self.sequence_gaps.begin_leadership();
        }
        let mut status = self.status();
        if self.reported != Some(status) || self.size.has_moved(self.replica.log()) {
            status.log_bytes = self.size.of(self.replica.log());
            self.reported = Some(status);
            out.push(Output::Status {
                group: self.group,
                status,
            });
        }
        if std::mem::take(&mut self.in_sync_moved) && leads {
            let voters = self.replica.members().voters.iter();
            let members = voters.chain(self.non_voting()).copied();
            out.push(Output::InSync {
                group: self.group,
                term: epoch,
                replicas: members.filter(|id| self.in_sync.contains(*id)).collect(),
            });
        }
        self.report_leadership(out);
        let leads = status.leads && status.high_watermark.is_some();
        // It will not lead, and must not keep the other partitions from starting.
        let is_stalled = self.assigning.is_some() && self.is_stalled() && !self.has_lost_metadata();
        let is_ready =
            |(answer, _): &mut (Readiness, _)| leads || is_stalled || *answer == Readiness::Taken;
        if let Some((_, reply)) = self.assigning.take_if(is_ready) {
            out.push(Output::Changed {
                reply,
                result: Ok(()),
            });
        }
    }

    /// The present status, with the `log_bytes` that was last published.
    fn status(&mut self) -> PartitionStatus {
        let leads = self.replica.is_leader();
        let known = self.replica.is_watermark_known();
        let evictable_bytes = self.evictable_bytes();
        let tier = self.replica.tier();
        PartitionStatus {
            start_offset: self.replica.start_offset(),
            local_start_offset: self.replica.local_start_offset(),
            first_local_read: self.replica.first_local_read(),
            awaits_tier: self.awaits_tier_at(Offset(0)),
            has_unknown_end: self.has_unknown_end(),
            tier_dropped_from: self.replica.tier_dropped_from(),
            tier_end: tier.map(|tier| tier.end).unwrap_or_default(),
            tier_bytes: tier.map_or(0, |tier| tier.bytes()),
            evictable_bytes,
            high_watermark: known.then(|| self.replica.high_watermark()),
            readable_end: self.replica.readable_offsets().end,
            oldest_transaction: self.replica.open_transactions().next().copied(),
            epoch: self.replica.leader_epoch(),
            leads,
            leader: self.replica.leader(),
            in_sync: self.in_sync_with_non_voting(),
            in_doubt: self.replica.is_in_doubt(),
            corrupt_segments: self.replica.corrupt_segments(),
            holds_expired_records: leads && self.holds_expired_records,
            awaits_groups: self.power_loss.may_await_groups(&self.replica),
            is_mirror: self.replica.is_mirror(),
            has_share_groups: !self.replica.ledgers().is_empty(),
            log_bytes: self.reported.map_or(0, |reported| reported.log_bytes),
        }
    }

    /// Reports leadership changes to the group's state machine. A new term is a new leadership, even if no
    /// other replica led in between.
    fn report_leadership(&mut self, out: &mut Outputs<O>) {
        if !self.replica.has_state_machine() {
            return;
        }
        let leads = self.replica.leads_in_full();
        let now = leads.then(|| self.replica.leader_epoch());
        if self.reported_leadership == Some(now) {
            return;
        }
        let group = self.group;
        if leads && matches!(self.reported_leadership, Some(Some(_))) {
            out.push(Output::LeadershipChanged {
                group,
                leads: false,
            });
        }
        self.reported_leadership = Some(now);
        out.push(Output::LeadershipChanged { group, leads });
    }
}
