//! One partition of a shard: its replica and the pending requests.

mod acks;
mod append;
mod blocked_trims;
mod caching;
mod compaction;
mod damage;
mod effects;
mod in_memory;
mod members;
mod nodes;
mod power_loss;
mod producer_limit;
mod proposals;
mod room;
mod sequence_gaps;
mod status;

use self::power_loss::PowerLoss;
use self::producer_limit::ProducerAccount;
use self::proposals::Proposals;
pub(crate) use self::proposals::Waiting;
use self::sequence_gaps::SequenceGaps;
use super::caches::Caching;
use super::delayed_appends::DelayedAppends;
use super::doubtful_time::{self, Sightings};
use super::in_sync::InSync;
use super::log_size::LogSize;
use super::reclaim::{self, Scarcity};
use super::retention::{Observed, RetentionTime, Since};
use super::watched_trims::{Stall, TrimCause, WatchedTrims};
use super::{
    Append, AssignedPartition, Lookup, NextScrub, OnRecovered, Output, PartitionStatus, Read,
    ReadFrom, Readiness, ShardTypeConfig, retention,
};
use crate::backup::hold::BackupHold;
use crate::envelope::Envelope;
use crate::queues::capacity::{QueueCapacity, QueueRetention};
use crate::queues::share_groups::{Outbox, QueueResources, ShareGroups};
use crate::space::{DiskSpace, SpaceCharge};
use crate::tiering::state::Tiering;
use crate::transactions::participation::Participation;
use bytes::Bytes;
use laminarmq::SegmentInfo;
use laminarmq_replica::{
    ConfigError, DoubtOutcome, Fatal, FetchPlan, GroupId, Offset, OffsetAnswer, OffsetQuery,
    PersistDone, Replica, ReplicaDescription, SteadyState, Term, Token, TrimProposed, TrimTo,
    Tuning,
};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::Target;
use laminarmq_types::restore::offset_after_loss;
use laminarmq_types::retention::Retention;
use laminarmq_types::tiering::StoreState;
use std::collections::VecDeque;
use std::sync::Arc;

/// See the module documentation.
pub(super) struct Partition<O: ShardTypeConfig> {
    pub(crate) group: GroupId,
    pub(crate) replica: Replica<O::Env>,
    pub(crate) waiting: Proposals<O>,
    /// Appends for which the replica had no room, oldest first. Later appends must not be appended before
    /// them. Bounded by the request bytes in flight: each append holds its frame's share.
    pub(crate) backlog: VecDeque<Append<O>>,
    /// The ticks for which the backlog has not been empty.
    backlog_ticks: u32,
    /// Set from [`Self::make_room_for_backlog`] until the backlog is proposed.
    has_room_for_backlog: bool,
    /// Delayed appends, which are in the log and not acknowledged yet: duplicates of uncommitted batches,
    /// and committed batches that too few replicas have persisted. At
    /// [`DELAYED_APPENDS_MAX`](laminarmq_types::limits::DELAYED_APPENDS_MAX) new appends that might be delayed are
    /// rejected. Appends that wait for their commit have their own bound.
    delayed: DelayedAppends<O>,
    /// Reply handle of [`Input::Assign`](super::Input::Assign), until the partition is ready.
    assigning: Option<(Readiness, O::ChangeReply)>,
    /// The last published status.
    reported: Option<PartitionStatus>,
    /// That of the replica when `reported` was last compared with all of the status, unless other inputs than batches have come since.
    pub(crate) steady: Option<SteadyState>,
    /// For a group with a state machine: the last reported leadership, as the term in which this replica
    /// leads.
    reported_leadership: Option<Option<Term>>,
    /// The in-sync voters, as of the last tick or leader change.
    in_sync: InSync,
    /// The number of in-sync replicas has decreased.
    isr_shrank: bool,
    /// The set of in-sync replicas differs from the last published one.
    in_sync_moved: bool,
    size: LogSize,
    caching: Caching,
    /// A persist job is in flight.
    persisting: bool,
    doubt: Option<OnRecovered>,
    sequence_gaps: SequenceGaps,
    pub(crate) participation: Participation<O>,
    producer_account: Option<Box<ProducerAccount>>,
    space_charge: SpaceCharge,
    /// Set once a share group has used the partition.
    pub(crate) share_groups: Option<Box<ShareGroups<O>>>,
    /// Set for a declared queue, by the check of its retention.
    queue_capacity: Option<Box<QueueCapacity>>,
    pub(crate) queue_resources: Arc<QueueResources>,
    pub(crate) space: Arc<dyn DiskSpace>,
    observed: Observed,
    pub(crate) sightings: Sightings,
    /// See [`PartitionStatus::holds_expired_records`].
    holds_expired_records: bool,
    /// The first entry that the last requested trim has kept, if that trim left only a small rest of its segment.
    small_rest_from: Option<laminarmq_replica::LogIndex>,
    pub(crate) power_loss: PowerLoss,
    pub(crate) hold: BackupHold,
    /// Set once the topic is tiered.
    pub(crate) tiering: Option<Box<Tiering>>,
    /// Whether the node has received the tiers of the last point since its start.
    pub(crate) has_heard_tiers: bool,
    /// The store may have lost records of the tier before this offset.
    pub(crate) doubtful_tier_end: Offset,
    pub(crate) store: StoreState,
    watched_trims: Option<Box<WatchedTrims>>,
    stall: Stall,
    /// Ticks since full followers were sent the start of the log.
    announcement_ticks: u32,
    /// The in-sync replicas have changed since the last tick, so some may have an earlier start.
    must_align_starts: bool,
    /// The replica has stepped down for batches that full disks cannot store, and no leader is known since.
    stands_aside: bool,
    target: Option<Box<Target>>,
    /// Ticks until a report about its move may be repeated.
    report_in: u32,
    /// The replica has halted, and is ready to be reopened.
    must_reopen: bool,
    /// See [`Input::SlowDisks`](super::Input::SlowDisks).
    slow_nodes: Arc<[NodeId]>,
    /// Ticks for which it has tried to hand over because its disk is slow.
    handover_ticks: u32,
}

pub(crate) type Outputs<O> = Vec<Output<O>>;

impl<O: ShardTypeConfig> Partition<O> {
    pub(super) fn new(
        assigned: AssignedPartition<O>,
        space: Arc<dyn DiskSpace>,
        queue_resources: Arc<QueueResources>,
    ) -> Self {
        let AssignedPartition {
            replica,
            group,
            doubt,
            answer,
            reply,
        } = assigned;
        Self {
            power_loss: PowerLoss::at_open(&replica),
            group,
            replica,
            waiting: Proposals::NONE,
            backlog: VecDeque::new(),
            backlog_ticks: 0,
            has_room_for_backlog: false,
            delayed: DelayedAppends::NONE,
            assigning: Some((answer, reply)),
            reported: None,
            steady: None,
            reported_leadership: None,
            in_sync: InSync::default(),
            isr_shrank: false,
            in_sync_moved: false,
            size: LogSize::default(),
            caching: Caching::default(),
            persisting: false,
            doubt,
            sequence_gaps: SequenceGaps::default(),
            participation: Participation::default(),
            producer_account: None,
            space_charge: SpaceCharge::new(Arc::clone(&space)),
            share_groups: None,
            queue_capacity: None,
            queue_resources,
            space,
            observed: Observed::default(),
            sightings: Sightings::default(),
            holds_expired_records: false,
            small_rest_from: None,
            hold: BackupHold::default(),
            tiering: None,
            has_heard_tiers: false,
            doubtful_tier_end: Offset(0),
            store: StoreState::default(),
            watched_trims: None,
            stall: Stall::default(),
            announcement_ticks: 0,
            must_align_starts: false,
            stands_aside: false,
            target: None,
            report_in: 0,
            must_reopen: false,
            slow_nodes: Arc::default(),
            handover_ticks: 0,
        }
    }

    /// Clears the in-doubt state: all entries that may have been lost are recovered or no longer matter.
    pub(super) fn forget_doubt(&mut self) {
        self.end_doubt(DoubtOutcome::Complete);
    }

    /// See [`Input::GroupsLowered`](crate::Input::GroupsLowered).
    pub(crate) fn groups_lowered(&mut self, term: Term) {
        self.power_loss.groups_lowered(&self.replica, term);
    }

    fn end_doubt(&mut self, outcome: DoubtOutcome) {
        if let Some(on_recovered) = &mut self.doubt {
            on_recovered(outcome);
        }
    }

    pub(super) fn replica(&self) -> &Replica<O::Env> {
        &self.replica
    }

    pub(super) fn is_persisting(&self) -> bool {
        self.persisting
    }

    pub(super) fn command(
        &mut self,
        command: Bytes,
        reply: O::CommandReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) {
        let this = next(token);
        let proposed = self.check_room_for_command().and_then(|()| {
            let proposed = self.replica.propose_command(command, this);
            proposed.map_err(ShardError::from)
        });
        match proposed {
            Ok(()) => {
                self.waiting.insert(this, Waiting::Command { reply });
            }
            Err(error) => out.push(Output::Proposed {
                reply,
                result: Err(error),
            }),
        }
    }

    pub(super) fn trim(
        &mut self,
        to: TrimTo,
        cause: TrimCause,
        reply: O::TrimReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) {
        if cause == TrimCause::Request && self.would_undo(to) {
            let result = Err(ShardError::NotAvailable);
            return out.push(Output::Trimmed { reply, result });
        }
        if self.holds_trim(to) {
            let result = Ok(self.replica.start_offset());
            return out.push(Output::Trimmed { reply, result });
        }
        if cause == TrimCause::Request {
            self.roll_for_trim(to);
        }
        self.watch_trim(to, cause);
        let this = next(token);
        let result = match self.replica.propose_trim(to, this) {
            Ok(TrimProposed::Queued) => {
                self.waiting.insert(this, Waiting::Trim { reply });
                return;
            }
            Ok(TrimProposed::Already) => Ok(self.replica.start_offset()),
            // The caller retries, and the replica then leads again.
            Err(_) if self.replica.abandon_unwritten_data() => Err(ShardError::NotLeader),
            Err(error) => Err(error.into()),
        };
        out.push(Output::Trimmed { reply, result });
    }

    /// Deletes expired records, if there are any.
    pub(super) fn retain(
        &mut self,
        rules: &Retention,
        queue: Option<QueueRetention>,
        time: &RetentionTime,
        reply: O::TrimReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) {
        let budget = &self.queue_resources.budget;
        let unread_from = queue.as_ref().map_or(Offset(0), |queue| queue.unread_from);
        self.queue_capacity = queue
            .map(|queue| QueueCapacity::new(queue.name, rules.bytes, budget, &self.replica).into());
        self.set_local_retention(rules.local);
        self.evict_if_damaged(token);
        if self.replica.is_damaged() && !self.replica.is_only_member() {
            // The timestamps of lost records are unknown until they are repaired.
            let result = Ok(self.replica.start_offset());
            return out.push(Output::Trimmed { reply, result });
        }
        let segments: Vec<_> = self.replica.log().segments().collect();
        let since = self.observed.update(&segments, time.steady);
        self.sightings
            .update(&segments, self.replica.leader_epoch(), time);
        self.apply_local_retention(&segments, time, since, token);
        self.holds_expired_records = self.holds_expired(&segments, time, since, rules);
        // Outcomes must not push records out.
        let outcome_bytes = self.replica.outcome_bytes_from(self.replica.start_index());
        let rules = Retention {
            age_ms: self.age_limit_after_tier(rules.age_ms, time),
            bytes: rules.bytes.map(|max| max.saturating_add(outcome_bytes)),
            ..*rules
        };
        let mut plan = self.sightings.plan(&segments, time, since, &rules);
        let scarcity = Scarcity::of(&*self.space).for_segment(&segments[0], &rules);
        if scarcity == Scarcity::Short
            && plan.trim.is_none()
            && self.replica.is_leader()
            && let Ok((end, _)) = self.replica.start_after(TrimTo::HighWatermark)
        {
            plan.trim = reclaim::trim_inside(self.replica.log(), end, time, &rules);
        }
        if self.needs_roll(scarcity) && self.has_room_for_roll() {
            self.replica.roll_now();
        }
        if rules.is_suspended {
            plan.trim = None;
        } else if let Some(capacity) = &self.queue_capacity {
            let space = &*self.space;
            plan.trim = capacity.limit(plan.trim, unread_from, &segments, &self.replica, space);
        }
        if plan.roll && !self.batches_wait_for_room() {
            // An entry that only rolls has no timestamp, so it causes no further roll.
            let has_records = segments
                .last()
                .is_some_and(|write| write.max_timestamp > Some(0));
            if rules.rolls_without_append
                && has_records
                && self.replica.is_leader()
                && self.has_room_for_roll()
            {
                self.replica.roll_now();
            } else {
                self.replica.roll_next();
            }
        }
        match plan.trim.and_then(|to| self.limit_retention(to, &segments)) {
            Some(to) => self.trim(to, TrimCause::Retention, reply, token, out),
            None => out.push(Output::Trimmed {
                reply,
                result: Ok(self.replica.start_offset()),
            }),
        }
    }

    /// Whether records are overdue by the latest possible time, and are not deleted.
    fn holds_expired(
        &self,
        segments: &[SegmentInfo],
        time: &RetentionTime,
        since: Since,
        rules: &Retention,
    ) -> bool {
        let Some(overdue) = doubtful_time::overdue(time).filter(|_| !rules.is_suspended) else {
            return false;
        };
        let start = |trim: Option<TrimTo>| {
            let start = trim.and_then(|to| self.replica.visible_start_after(to).ok());
            start.map_or(self.replica.local_start_offset(), |(_, offset)| offset)
        };
        let rules_at = |time| Retention {
            age_ms: self.age_limit_after_tier(rules.age_ms, time),
            ..*rules
        };
        let deleted = self.sightings.plan(segments, time, since, &rules_at(time));
        let due = retention::plan(segments, &overdue, since, &rules_at(&overdue));
        start(due.trim) > start(deleted.trim)
            || self.expired_pages(rules.age_ms, &overdue) > self.expired_pages(rules.age_ms, time)
    }

    /// Handles a message from another replica.
    pub(super) fn step(&mut self, peer: Envelope, out: &mut Outputs<O>) {
        let Envelope {
            group,
            from,
            to,
            lane: _,
            message,
        } = peer;
        // Ignores messages addressed to an earlier replica of this node.
        if to != self.replica.id() || self.has_no_room_for(&message) {
            return;
        }
        self.power_loss.observe(&self.replica, &message);
        if let Err(error) = self.replica.step(from, message)
            && !error.is_harmless()
        {
            let what = error.to_string();
            out.push(Output::Misbehaved { group, from, what });
        }
        self.replica.continue_after_election(offset_after_loss);
    }

    #[inline]
    pub(super) fn persisted(&mut self, done: PersistDone) -> Result<(), Fatal> {
        self.persisting = false;
        self.replica.on_persisted(done)
    }

    pub(super) fn read(&self, read: &Read) -> Result<FetchPlan<O::Env>, ShardError> {
        let replica = &self.replica;
        let offset = read.query.offset;
        let is_local = (offset >= replica.first_local_read() && !self.awaits_tier_at(offset))
            || replica.has_state_machine();
        let follows = || {
            replica.leader().is_some()
                && replica.members().is_voter(replica.id())
                && !replica.is_in_doubt()
        };
        let fetch = || replica.fetch(read.query);
        match self.check_reader(read.epoch) {
            // Only the leader can tell that an offset is out of range, and only it reads the tier.
            Err(ShardError::NotLeader)
                if read.from == ReadFrom::AnyVoter && is_local && follows() =>
            {
                fetch().map_err(|_| ShardError::NotLeader)
            }
            Ok(()) if !is_local && read.from != ReadFrom::LeaderLog => {
                self.check_tier_is_known()?;
                if self.awaits_tier_at(offset) {
                    return Err(ShardError::NotAvailable);
                }
                Ok(fetch()?)
            }
            checked => checked.and_then(|()| Ok(fetch()?)),
        }
    }

    pub(super) fn look_up(&self, lookup: &Lookup) -> Result<OffsetAnswer<O::Env>, ShardError> {
        self.check_reader(lookup.epoch)?;
        if !matches!(
            lookup.query,
            OffsetQuery::Latest(_) | OffsetQuery::EndOfEpoch(_)
        ) {
            self.check_tier_is_known()?;
        }
        Ok(self.replica.offset_for(lookup.query)?)
    }

    pub(super) fn describe(&self) -> ReplicaDescription {
        self.replica.describe()
    }

    pub(super) fn scrub(&self, index: u64) -> NextScrub<O::Env> {
        let log = self.replica.log();
        Some((log.scrub(index)?, log.end_index()))
    }

    /// Size of the log's segments in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let segments = self.replica.log().segments();
        segments.map(|segment| segment.store_bytes).sum()
    }

    pub(super) fn tune(&mut self, tuning: Tuning) -> Result<(), ShardError> {
        let refused = |error: ConfigError| ShardError::Unsuitable(error.to_string());
        self.replica.tune(tuning).map_err(refused)
    }

    fn check_reader(&self, epoch: Option<i32>) -> Result<(), ShardError> {
        let current = self.replica.leader_epoch().leader_epoch();
        match epoch {
            Some(epoch) if epoch < current => return Err(ShardError::FencedEpoch { current }),
            Some(epoch) if epoch > current => return Err(ShardError::UnknownEpoch { current }),
            _ => {}
        }
        if self.replica.is_leader() {
            Ok(())
        } else {
            Err(ShardError::NotLeader)
        }
    }

    /// Completes all pending requests with an error.
    pub(super) fn refuse_all(&mut self, error: &ShardError, out: &mut Outputs<O>) {
        // Entries that are already in the log may still be committed, so the response must not say that they
        // were not written.
        let unconfirmed = match error {
            ShardError::Failed => ShardError::Failed,
            _ => ShardError::Unconfirmed,
        };
        for waiting in self.waiting.remove_all() {
            waiting.refuse(unconfirmed.clone(), out);
        }
        for delayed in self.delayed.take(|_| true) {
            delayed.refuse(unconfirmed.clone(), out);
        }
        self.refuse_registrations(error, out);
        if let Some(mut groups) = self.share_groups.take() {
            groups.refuse_all(error, &mut Outbox(self.group, out));
        }
        for append in std::mem::take(&mut self.backlog) {
            out.push(Output::Appended {
                reply: append.reply,
                result: Err(error.clone()),
            });
        }
        if let Some((_, reply)) = self.assigning.take() {
            out.push(Output::Changed {
                reply,
                result: Err(error.clone()),
            });
        }
    }

    /// Returns the replica for closing. All pending requests have been completed before.
    pub(super) fn into_replica(self) -> Replica<O::Env> {
        assert!(
            self.waiting.is_empty() && self.backlog.is_empty() && self.delayed.is_empty(),
            "no request is pending"
        );
        self.replica
    }
}

pub(crate) fn next(token: &mut Token) -> Token {
    token.0 += 1;
    *token
}
