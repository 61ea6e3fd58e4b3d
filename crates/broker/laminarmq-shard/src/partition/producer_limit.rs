//! Keeps the idempotent producers of a partition within the [`ProducerShare`] of the node.
//!
//! - Only the leader evicts, by an entry of the log, and only producers that have been idle for [`IDLE_MIN`]. Others may still
//!   retry a batch, which would be stored twice.
//! - If the active producers fill the part of the replica and the pool of the node, new producers wait.

use super::Partition;
use crate::producer_share::Charge;
use crate::{ProducerShare, ShardTypeConfig};
use laminarmq::LogEnv;
use laminarmq_kafka::batch::ProducerStamp;
use laminarmq_replica::{LogIndex, Replica};
use laminarmq_types::ShardError;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The longest time for which common clients retry a batch by default: librdkafka's `delivery.timeout.ms`.
const IDLE_MIN: Duration = Duration::from_secs(300);

/// Minimum time between two [`Mark`]s. Producers become idle in steps of this length, so that one entry evicts many.
const MARK_INTERVAL: Duration = Duration::from_secs(30);

/// All entries up to `index` were committed at `time`. Marks tell the age of a batch without its timestamp, which the client
/// chooses, and without reading a clock for each append.
#[derive(Debug, Clone, Copy)]
struct Mark {
    time: Duration,
    index: LogIndex,
}

/// What a replica uses of the share. Dropping it releases that.
#[derive(Debug)]
pub(super) struct ProducerAccount {
    share: Arc<ProducerShare>,
    charge: Charge,
    /// The marks younger than [`IDLE_MIN`], oldest first.
    marks: VecDeque<Mark>,
    /// Producers without a batch after this entry are idle.
    idle_up_to: LogIndex,
    /// Producers without a batch after this entry do not use the pool. They are idle, or were in the log when it was opened. The
    /// age of those is unknown, and they must not keep new producers waiting after a restart.
    exempt_up_to: LogIndex,
    /// Their number when they were last counted. One that writes again needs no further memory.
    exempt: u64,
}

impl ProducerAccount {
    fn new<E: LogEnv>(share: &Arc<ProducerShare>, replica: &Replica<E>) -> Self {
        Self {
            share: Arc::clone(share),
            charge: Charge::default(),
            marks: VecDeque::new(),
            idle_up_to: LogIndex(0),
            exempt_up_to: LogIndex(replica.log().end_index().saturating_sub(1)),
            exempt: replica.producer_count() as u64,
        }
    }

    fn advance_time<E: LogEnv>(&mut self, replica: &Replica<E>, time: Duration) {
        let age = |mark: &Mark| time.saturating_sub(mark.time);
        let before = self.idle_up_to;
        while let Some(mark) = self.marks.pop_front_if(|mark| age(mark) >= IDLE_MIN) {
            self.idle_up_to = mark.index;
        }
        if self.idle_up_to != before {
            self.exempt_up_to = self.exempt_up_to.max(self.idle_up_to);
            self.exempt = replica.producers_idle_after(self.exempt_up_to) as u64;
        }
        let index = replica.visible_index();
        let last = self.marks.back();
        let is_new = index > last.map_or(self.idle_up_to, |last| last.index);
        if is_new
            && replica.producer_count() > 0
            && last.is_none_or(|last| age(last) >= MARK_INTERVAL)
        {
            self.marks.push_back(Mark { time, index });
        }
    }

    fn recharge<E: LogEnv>(&mut self, replica: &Replica<E>) {
        let producers = replica.producer_count() as u64;
        if producers < self.charge.producers {
            self.exempt = replica.producers_idle_after(self.exempt_up_to) as u64;
        }
        let pooled = producers.saturating_sub(self.exempt + self.share.part());
        let charge = Charge { producers, pooled };
        self.share.update(self.charge, charge);
        self.charge = charge;
    }

    fn is_full(&self) -> bool {
        self.charge.producers >= self.exempt + self.share.part() && self.share.is_pool_full()
    }
}

impl Drop for ProducerAccount {
    fn drop(&mut self) {
        self.share.update(self.charge, Charge::default());
    }
}

impl<O: ShardTypeConfig> Partition<O> {
    /// See [`Input::LimitProducers`](crate::Input::LimitProducers). Returns whether an entry was proposed.
    pub(crate) fn limit_producers(&mut self, share: &Arc<ProducerShare>, now: Duration) -> bool {
        let new = || Box::new(ProducerAccount::new(share, &self.replica));
        let account = self.producer_account.get_or_insert_with(new);
        account.advance_time(&self.replica, now);
        account.recharge(&self.replica);
        let idle_up_to = account.idle_up_to;
        let part = share.part();
        if account.charge.producers <= part || self.check_room_for_command().is_err() {
            return false;
        }
        // The nodes of the followers may be short of memory while this one is not.
        let members = self.replica.members();
        let has_followers = members.voters.len() + members.learners.len() > 1;
        if !has_followers && !share.exceeds_parts() {
            return false;
        }
        // Less than the part is kept, so that the next new producer does not cause another entry.
        let keep = usize::try_from(part - part / 4).unwrap_or(usize::MAX);
        let evicted = self.replica.evict_producers(idle_up_to, keep);
        share.count_evictions(evicted as u64);
        evicted > 0
    }

    /// Charges the share for the producers that the last entries have added or removed.
    pub(super) fn charge_producers(&mut self) {
        if let Some(account) = &mut self.producer_account
            && account.charge.producers != self.replica.producer_count() as u64
        {
            account.recharge(&self.replica);
        }
    }

    /// Checks that there is memory for the producer of a batch. A known producer needs none.
    pub(super) fn check_producer_memory(
        &self,
        stamp: Option<ProducerStamp>,
    ) -> Result<(), ShardError> {
        if let (Some(stamp), Some(account)) = (stamp, &self.producer_account)
            && account.is_full()
            && self.replica.is_leader()
            && !self.replica.knows_producer(stamp.id)
        {
            account.share.count_rejection();
            return Err(ShardError::TooManyProducers);
        }
        Ok(())
    }
}
