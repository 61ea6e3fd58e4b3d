//! Describes how far a group has got.

use super::Dispatcher;
use crate::queues::backlog;
use crate::queues::limits::{ID_MARGIN_PARTS, ID_REJECTION_REPORT_MS};
use crate::queues::request::{Progress, Totals};
use laminarmq::LogEnv;
use laminarmq_replica::queues::IdRejection;
use laminarmq_replica::{Offset, Replica};
use laminarmq_types::queues::Kind;
use laminarmq_types::time::millis;

impl Dispatcher {
    /// All records before this one are finished.
    pub(super) fn start_offset(&self) -> Offset {
        let scheduled = self.timetables.all().values().map(|it| it.offsets.start);
        scheduled
            .fold(self.next_job_from(Offset(0)), Offset::min)
            .max(self.log_start)
    }

    pub(super) fn progress<E: LogEnv>(&mut self, replica: &Replica<E>) -> Progress {
        let jobs = &self.jobs;
        let end = replica.visible_end(self.policy.isolation);
        let start_offset = self.start_offset();
        let held = jobs.held().len();
        let failed = jobs.failed().len();
        let waiting = jobs.delayed().len() + jobs.retry_count();
        let unread = self.unread_jobs(end);
        // A queue is not empty while an open transaction holds jobs back. Kafka's lag leaves them out.
        let unstable = match self.policy.kind {
            Kind::Queue => replica
                .high_watermark()
                .get()
                .saturating_sub(end.max(self.cursor).get()),
            Kind::Plain => 0,
        };
        let overdue = self.timetables.due_count(self.now.wall_ms);
        let has_nothing_to_deliver = jobs.deliverable().is_empty();
        let needs_no_worker = self.is_paused() || self.credit() == 0;
        if needs_no_worker || has_nothing_to_deliver && (unread == 0 || self.intake.stall.is_some())
        {
            self.served_at = self.now.steady;
        }
        Progress {
            start_offset,
            leader_epoch: replica.leader_epoch().leader_epoch(),
            ready: (jobs.all().len() - held - failed - waiting) as u64 + unread + overdue,
            held: held as u64,
            delayed: waiting as u64 + self.timetables.job_count() - overdue + unstable,
            failed: failed as u64,
            is_estimate: unstable > 0
                || !self.is_census_exact(end)
                || !self
                    .timetables
                    .are_counts_exact(self.now.wall_ms, self.log_start),
            is_paused: self.is_paused(),
            can_deliver: !has_nothing_to_deliver && !self.is_paused() || self.intake.is_reading,
            is_full: self.policy.bytes_max.is_some_and(|max| {
                backlog::bytes(replica.ledgers().get(&self.group), replica, max) >= max.max(1)
            }),
            is_out_of_ids: self.is_out_of_ids(replica),
            ids: replica.job_ids().count(),
            ids_max: self.ids_max,
            oldest_timestamp_ms: (start_offset < replica.high_watermark())
                .then(|| replica.timestamp_at(start_offset))
                .flatten(),
            unserved: self.now.steady.saturating_sub(self.served_at),
            stall: self.intake.stall.filter(|_| has_nothing_to_deliver),
            // The trims of a mirror can precede the outcomes of their jobs.
            totals: if replica.is_mirror() {
                Totals::default()
            } else {
                self.totals
            },
        }
    }

    /// After a rejection, it stays so until there is clearly more space, however rarely the sender tries again.
    fn is_out_of_ids<E: LogEnv>(&self, replica: &Replica<E>) -> bool {
        if !self.policy.is_queue() || replica.is_mirror() {
            return false;
        }
        let free = self.ids_max.saturating_sub(replica.job_ids().count());
        let margin = self.ids_max / ID_MARGIN_PARTS;
        let is_rejecting = |rejection: IdRejection| {
            let age_ms = rejection.at_ms.abs_diff(self.now.wall_ms);
            age_ms < ID_REJECTION_REPORT_MS
                || age_ms < millis(self.policy.id_window) && free <= rejection.free + margin
        };
        // A new leader knows of no rejection.
        free <= margin || replica.id_rejection().is_some_and(is_rejecting)
    }
}
