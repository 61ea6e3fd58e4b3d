//! Checks the two starts of each replica after each step, and each deletion of an object.

use std::sync::Arc;

use laminarmq_metadata::Topic;
use laminarmq_replica::{FetchError, FetchQuery, GroupId, Isolation, Offset, Replica, Tier};
use laminarmq_types::ids::NodeId;

use super::model::Model;
use super::outages::Circumstances;
use super::remote::{Needed, Remote};
use super::workload::{Limit, is_tiered, limit_of};
use super::{Followed, Tiers};
use crate::checkers::Broken;
use crate::disk::Disk;
use crate::nodes::world::{START_MS, World};
use crate::report::Counts;

/// The blocks of a tier exceed their batches by less than this part.
const BLOCK_OVERHEAD_DIVISOR: u64 = 4;

/// A replica as of its last step.
#[derive(Default)]
pub(super) struct Seen {
    tier: Option<Arc<Tier>>,
    local_start: u64,
    /// The objects with its readable records that are not local.
    needed: Needed,
}

/// A follower that has got a snapshot learns of the tier from a later checkpoint. Until then it starts at its local start.
pub(super) fn knows_start(replica: &Replica<Disk>) -> bool {
    replica.leads_in_full() || replica.tier().is_some()
}

fn follow_log(model: &mut Model, replica: &Replica<Disk>) -> Result<(), Broken> {
    while model.end() < replica.high_watermark().get() {
        let end = model.end();
        let query = FetchQuery {
            offset: Offset(end),
            max_bytes: u64::MAX,
            at_least_one: true,
            isolation: Isolation::ReadUncommitted,
        };
        let plan = match replica.fetch(query) {
            Err(FetchError::NotAvailable) => return Ok(()),
            plan => plan.map_err(|error| error.to_string())?,
        };
        let batches = plan.read().map_err(|error| error.to_string())?;
        if batches.is_empty() {
            return Err(format!("the new batch at {end} is not in its local log"));
        }
        model.extend(batches.concat().into())?;
    }
    Ok(())
}

impl Followed {
    /// Notes how much more than their batches the segments have, because `retention.bytes` counts that too.
    fn measure_overhead(&mut self, replica: &Replica<Disk>) {
        let stored: u64 = replica
            .log()
            .segments()
            .map(|segment| segment.store_bytes)
            .sum();
        let batches = self.model.bytes_from(replica.local_start_offset().get());
        self.overhead_max = self.overhead_max.max(stored.saturating_sub(batches));
    }

    /// Whether retention may delete the records before `start`, if the time is at most `now_ms`.
    fn is_due(&self, start: u64, now_ms: i64) -> bool {
        match limit_of(&self.topic) {
            Some(Limit::AgeMs(age_ms)) => {
                let deleted = self.deletable_end..start;
                self.model
                    .first_at_or_after(deleted, now_ms - age_ms + 1)
                    .is_none()
            }
            Some(Limit::Bytes(bytes)) => {
                let kept = self.model.bytes_from(start);
                kept + kept / BLOCK_OVERHEAD_DIVISOR + self.overhead_max >= bytes
            }
            None => false,
        }
    }

    fn check_start(&mut self, start: u64, now_ms: i64, counts: &mut Counts) -> Result<(), Broken> {
        if start <= self.deletable_end {
            return Ok(());
        }
        let deleted = self.deletable_end..start;
        let is_due = self.is_due(start, now_ms);
        let is_dropped = self.may_be_disabled && start <= self.saved_end;
        if !is_due && !is_dropped {
            return Err(format!(
                "it has deleted the offsets {deleted:?} without a request, and before their retention"
            ));
        }
        let were_evicted = deleted.start < self.evicted_end;
        counts.tier_retentions += u64::from(is_due && were_evicted);
        counts.dropped_tiers += u64::from(!is_due && were_evicted);
        self.deletable_end = start;
        Ok(())
    }

    fn check_eviction(
        &mut self,
        replica: &Replica<Disk>,
        now_ms: i64,
        circumstances: Circumstances,
        counts: &mut Counts,
    ) -> Result<(), Broken> {
        let local_start = replica.local_start_offset().get();
        if local_start <= self.deletable_end.max(self.evicted_end) {
            return Ok(());
        }
        // On a full disk, retention trims the local log before the start of the tier is committed.
        if local_start > self.saved_end && !self.is_due(local_start, now_ms) {
            return Err(format!(
                "it has evicted the records before {local_start}, but its tier ends at {} in the stored points",
                self.saved_end
            ));
        }
        if self.keeping.is_required(circumstances) && !self.is_due(local_start, now_ms) {
            return Err(format!(
                "it has evicted the records before {local_start} while the store is away, and no disk is nearly full"
            ));
        }
        counts.evictions += 1;
        self.evicted_end = local_start;
        Ok(())
    }

    /// Reads the records that are not local, whenever the tier or the local start has changed.
    fn check_objects(
        &mut self,
        id: NodeId,
        replica: &Replica<Disk>,
        remote: &Remote,
    ) -> Result<(), Broken> {
        let (tier, local_start) = (replica.tier(), replica.local_start_offset().get());
        let is_current =
            |seen: &Seen| seen.tier.as_ref() == tier && seen.local_start == local_start;
        if self.replicas.get(&id).is_some_and(is_current) {
            return Ok(());
        }
        let start = replica.start_offset().get().max(self.start);
        let needed = match (self.replicas.values().find(|seen| is_current(seen)), tier) {
            (Some(equal), _) => equal.needed.clone(),
            (None, Some(tier)) => remote.walk(tier, start..local_start)?,
            (None, None) => Needed::new(),
        };
        let seen = Seen {
            tier: tier.cloned(),
            local_start,
            needed,
        };
        self.replicas.insert(id, seen);
        Ok(())
    }
}

impl Tiers {
    fn check_replica(
        &mut self,
        (topic, number): (&Topic, usize),
        id: NodeId,
        replica: &Replica<Disk>,
        circumstances: Circumstances,
        counts: &mut Counts,
    ) -> Result<(), Broken> {
        let key = self.follow(topic, number);
        let followed = self.partitions.get_mut(&key).expect("it was inserted");
        follow_log(&mut followed.model, replica)?;
        if matches!(limit_of(&followed.topic), Some(Limit::Bytes(_))) && replica.is_leader() {
            followed.measure_overhead(replica);
        }
        followed.keeping.observe(replica, circumstances);
        followed.count_new_replica(topic, replica, circumstances, counts);
        let start = replica.start_offset().get();
        if knows_start(replica) {
            followed.check_start(start, self.latest_ms, counts)?;
            followed.check_eviction(replica, self.latest_ms, circumstances, counts)?;
        }
        if replica.leads_in_full() {
            followed.start = followed.start.max(start);
        }
        if self.is_protected && !self.deleted.contains(&key.topic) {
            followed.check_objects(id, replica, &self.remote)?;
        }
        Ok(())
    }

    /// A replica that is behind may have records that the cluster has deleted. Those need no objects.
    pub(crate) fn check_deletion(&self, path: &str) -> Result<(), Broken> {
        let present = self.partitions.iter();
        for (key, followed) in present.filter(|(key, _)| !self.deleted.contains(&key.topic)) {
            for (id, seen) in &followed.replicas {
                if let Some(end) = seen.needed.get(path).filter(|end| **end > followed.start) {
                    return Err(format!(
                        "{path} is deleted, but node {id} needs it for {}-{} from {} to {end}",
                        followed.topic, key.number, followed.start
                    ));
                }
            }
        }
        Ok(())
    }
}

impl World {
    /// Call it after each step of a running node.
    pub(in crate::nodes) fn check_tiers(&mut self, id: NodeId) -> Result<(), Broken> {
        let (node, circumstances) = (&self.nodes[&id], self.circumstances_of(id));
        let (Some(tiers), Some(engine)) = (&mut self.tiers, &node.engine) else {
            return Ok(());
        };
        // A suspension of the host counts as time that has passed.
        let now_ms = START_MS + self.clock.now().millis().cast_signed() + node.offset.steady_ms;
        tiers.latest_ms = tiers.latest_ms.max(now_ms);
        let topics = engine.metadata.state().topics();
        for topic in topics.filter(|topic| is_tiered(&topic.name, &topic.settings)) {
            for (number, placed) in topic.partitions.iter().enumerate() {
                let Some(replica) = engine.shard.replica(placed.group) else {
                    continue;
                };
                tiers
                    .check_replica(
                        (topic, number),
                        id,
                        replica,
                        circumstances,
                        &mut self.counts,
                    )
                    .map_err(|failure| {
                        format!("{}-{number} on node {id}: {failure}", topic.name)
                    })?;
            }
        }
        Ok(())
    }

    /// Whether the start offset of a replica counts for the checks that know nothing of tiers.
    pub(in crate::nodes) fn knows_start(&self, id: NodeId, group: GroupId) -> bool {
        let is_followed = |tiers: &Tiers| tiers.of_group(group).is_some();
        !self.tiers.as_deref().is_some_and(is_followed)
            || self.replica(id, group).is_some_and(knows_start)
    }
}
