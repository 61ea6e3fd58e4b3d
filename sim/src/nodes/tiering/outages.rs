//! Takes the store away for long, and cuts single nodes off from it. The disks may have the only copy of a record then, so only a nearly
//! full one may evict.
//!
//! The check knows the faults and the logs, and nothing of what the nodes believe about the store.

use std::time::Duration;

use laminarmq_metadata::Topic;
use laminarmq_replica::Replica;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};

use super::workload::{has_local_retention, limit_of};
use super::{Followed, TierEvent};
use crate::clock::Time;
use crate::disk::Disk;
use crate::nodes::world::World;
use crate::report::Counts;

/// The time in which a running node must notice that the store is away: a point becomes overdue, and probes fail.
const NOTICE_MILLIS: u64 = 12_000;
/// The request of a nearly full node may reach a shard this much later.
const REQUEST_MILLIS: u64 = 4_000;
/// The time between the commit of an eviction and its effect.
const EFFECT_MILLIS: u64 = 500;
/// The time in which new tiers are usually announced and checked. Until then, nothing is evicted anyway.
const CHECK_MILLIS: u64 = 4_000;
const CUT_OFF_MILLIS_MAX: u64 = 16_000;

/// Whether a partition must keep its local records.
#[derive(Default, Clone, Copy)]
pub(super) struct Keeping {
    /// The entries before this index were written when an eviction was allowed. They may be committed at any later time.
    excused_end: u64,
    /// Set once all of those are committed.
    from: Option<Time>,
    had_learners: bool,
}

/// What a step of a replica is judged by.
#[derive(Clone, Copy)]
pub(super) struct Circumstances {
    now: Time,
    /// Whether the store has been away for long, and no disk is nearly full.
    forbids_evictions: bool,
    /// Whether the node has run for too short a time to notice that.
    is_new_process: bool,
}

impl Keeping {
    pub(super) fn is_required(self, circumstances: Circumstances) -> bool {
        self.from.is_some_and(|from| from <= circumstances.now)
    }

    pub(super) fn observe(&mut self, replica: &Replica<Disk>, circumstances: Circumstances) {
        let is_unaware = circumstances.is_new_process && replica.is_leader();
        if !circumstances.forbids_evictions || is_unaware {
            self.excused_end = self.excused_end.max(replica.log().end_index());
            self.from = None;
        } else if replica.leads_in_full() && replica.visible_index().get() + 1 >= self.excused_end {
            let from = circumstances.now.after_millis(EFFECT_MILLIS);
            self.from.get_or_insert(from);
        }
    }
}

impl Followed {
    /// Counts the new replicas for which the leader would evict records if the store worked.
    pub(super) fn count_new_replica(
        &mut self,
        topic: &Topic,
        replica: &Replica<Disk>,
        circumstances: Circumstances,
        counts: &mut Counts,
    ) {
        if !replica.leads_in_full() {
            return;
        }
        let has_learners = !replica.members().learners.is_empty();
        let had_learners = std::mem::replace(&mut self.keeping.had_learners, has_learners);
        counts.replicas_added_in_outages += u64::from(
            has_learners
                && !had_learners
                && self.keeping.is_required(circumstances)
                && !has_local_retention(&topic.settings)
                && replica.local_start_offset().get() < self.saved_end,
        );
    }
}

impl World {
    /// Other faults are rare in such a run. Otherwise few tiers would be saved in time, and most evictions would have an excuse.
    pub(super) fn plan_long_outage(&mut self) {
        self.fault_every_millis = self.random.pick(&[3_000, 8_000, 8_000]);
        self.agents().config.upload_time = Duration::from_secs(5);
        self.backups().has_shortages &= self.random.per_mille(400);
        self.tiers.as_mut().expect("it has tiers").has_long_outage = true;
        self.within(500, TierEvent::BeginOutage.into());
    }

    /// Whether a long outage is planned, and the nodes need not have noticed it yet.
    pub(in crate::nodes) fn awaits_long_outage(&self) -> bool {
        let Some(tiers) = self.tiers.as_ref().filter(|it| it.has_long_outage) else {
            return false;
        };
        let noticed = tiers.outage.start.after_millis(NOTICE_MILLIS);
        !self.is_calm() && (tiers.outage.is_empty() || self.clock.now() < noticed)
    }

    /// The store goes away soon after a point has records that could be evicted, and returns when the faults end.
    pub(super) fn begin_outage(&mut self) {
        let start = self
            .clock
            .now()
            .after_millis(CHECK_MILLIS + self.random.below(2_000));
        let Some(tiers) = self.tiers.as_mut().filter(|_| start < self.calm_at) else {
            return;
        };
        if !tiers
            .partitions
            .values()
            .any(|it| it.saved_end > it.evicted_end)
        {
            return self.within(500, TierEvent::BeginOutage.into());
        }
        tiers.outage = start..self.calm_at;
        self.note(format_args!("the store is away from {start:?} on"));
        let noticed = start.after_millis(NOTICE_MILLIS);
        self.clock.at(noticed, TierEvent::MoveInOutage.into());
    }

    pub(in crate::nodes) fn is_in_long_outage(&self) -> bool {
        let tiers = self.tiers.as_ref();
        tiers.is_some_and(|tiers| tiers.outage.contains(&self.clock.now()))
    }

    /// Moves a partition of a topic with records that could be evicted.
    pub(super) fn move_in_outage(&mut self) {
        if self.is_calm() {
            return;
        }
        self.within(1_000, TierEvent::MoveInOutage.into());
        let Some(id) = self.pick_node(METADATA_GROUP) else {
            return;
        };
        let partitions = self.tiers.iter().flat_map(|tiers| &tiers.partitions);
        let saved = partitions
            .filter(|(_, it)| it.saved_end > it.evicted_end && limit_of(&it.topic).is_none());
        let topics = Vec::from_iter(saved.map(|(key, _)| key.topic));
        let command = self.move_partition_of(id, |topic| topics.contains(&topic.id.0));
        command.iter().for_each(|command| self.request(id, command));
    }

    pub(in crate::nodes) fn cut_off_from_store(&mut self) {
        let id = self.random.pick(&self.ids);
        let millis = self.random.below(CUT_OFF_MILLIS_MAX);
        let until = self.clock.now().after_millis(millis).min(self.calm_at);
        self.note(format_args!(
            "{id} is cut off from the store until {until:?}"
        ));
        self.agents().cut_off_until.insert(id, until);
    }

    pub(super) fn circumstances_of(&self, id: NodeId) -> Circumstances {
        let now = self.clock.now();
        let is_noticed = |start: Time| start.after_millis(NOTICE_MILLIS) <= now;
        let mut shortage_ends = self.agents.iter().flat_map(|it| it.short_until.values());
        let process = self.engine(id).and_then(|engine| engine.backup.as_ref());
        Circumstances {
            now,
            forbids_evictions: self.is_in_long_outage()
                && (self.tiers.as_ref()).is_some_and(|tiers| is_noticed(tiers.outage.start))
                && shortage_ends.all(|end| end.after_millis(REQUEST_MILLIS) <= now),
            is_new_process: !process.is_some_and(|process| is_noticed(process.started)),
        }
    }
}
