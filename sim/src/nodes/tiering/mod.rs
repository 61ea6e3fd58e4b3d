//! Tiered topics on top of the backup. Each cluster, also a restored one, compares its partitions with models that keep every batch.
//!
//! ```text
//! workload    the configs of the topics, and a producer for retention
//! losses      objects that the store loses for a while
//! outages     a store that is away for long, or for one node
//! model       a partition without a tier
//! remote      reads tiers from the store
//! checks      the starts of each replica, and the objects that it needs
//! reads       compares responses with the model
//! ```

mod checks;
pub(crate) mod growth;
mod losses;
mod model;
mod outages;
mod reads;
mod remote;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use laminarmq_backup::Catalog;
use laminarmq_metadata::Topic;
use laminarmq_replica::{FetchPlan, GroupId, Offset};
use laminarmq_types::ids::NodeId;

use self::checks::Seen;
use self::model::Model;
use self::outages::Keeping;
use self::remote::Remote;
pub(super) use self::workload::{has_trims, is_tiered};
use super::backup::BackupEvent;
use super::backup::rivals::{Author, Rival};
use super::backup::store::DirectStore;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::disk::Disk;
use crate::nodes::world::{Event, World};
use crate::scenario::{Plan, has_long_outage};

/// What the checks know of one cluster.
pub(in crate::nodes) struct Tiers {
    remote: Remote,
    partitions: BTreeMap<PartitionKey, Followed>,
    /// The topics whose deletion was requested.
    deleted: BTreeSet<TopicId>,
    /// The end of each tier when it last lost an object.
    repaired_ends: BTreeMap<GroupId, Offset>,
    /// The latest time that any node may have used for retention.
    latest_ms: i64,
    /// Whether the store must keep its objects. Nothing protects those of a copy of the data directories.
    is_protected: bool,
    /// The time for which the store is away. It is empty in most runs.
    outage: Range<Time>,
    /// No topic has a local retention then, so that records are left to evict.
    has_long_outage: bool,
}

type TopicId = [u8; 16];

/// Unlike the group, it stays the same in a restored cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PartitionKey {
    topic: TopicId,
    number: usize,
}

#[derive(Default)]
struct Followed {
    topic: String,
    group: GroupId,
    model: Model,
    /// The greatest start offset of a leader.
    start: u64,
    /// The records before it were due for retention, or a client has requested their deletion.
    deletable_end: u64,
    /// The greatest end of its tier in a stored point of this cluster.
    saved_end: u64,
    /// The greatest local start that an eviction has caused.
    evicted_end: u64,
    /// The most bytes that the segments of a leader have had beside committed batches.
    overhead_max: u64,
    /// Whether the administrator has ever turned its tier off.
    may_be_disabled: bool,
    keeping: Keeping,
    replicas: BTreeMap<NodeId, Seen>,
}

pub(in crate::nodes) enum TierEvent {
    Write,
    Switch,
    Read,
    BeginOutage,
    MoveInOutage,
}

impl From<TierEvent> for Event {
    fn from(event: TierEvent) -> Self {
        BackupEvent::Tier(event).into()
    }
}

impl Followed {
    /// The same partition in another cluster, which has its records before `end`.
    fn fork(&self, end: u64) -> Self {
        Self {
            topic: self.topic.clone(),
            model: self.model.until(end),
            keeping: Keeping::default(),
            replicas: BTreeMap::new(),
            ..*self
        }
    }
}

impl Tiers {
    fn new(store: Arc<DirectStore>) -> Self {
        Self {
            remote: Remote { store },
            partitions: BTreeMap::new(),
            deleted: BTreeSet::new(),
            repaired_ends: BTreeMap::new(),
            latest_ms: 0,
            is_protected: true,
            outage: Range::default(),
            has_long_outage: false,
        }
    }

    /// For a cluster that is restored from a point of this one, and reads from `store`.
    pub(crate) fn restored(&self, catalog: &Catalog, store: Arc<DirectStore>) -> Box<Self> {
        let mut restored = Box::new(Self::new(store));
        for (key, followed) in &self.partitions {
            if let Some(log) = catalog.logs.get(&followed.group) {
                let mut fork = followed.fork(log.head.end.offset.get());
                fork.start = 0;
                fork.saved_end = log.tier.as_ref().map_or(0, |tier| tier.end.get());
                restored.partitions.insert(*key, fork);
            }
        }
        restored
    }

    /// For a cluster that runs on copies of the data directories of this one.
    pub(crate) fn copied(&self) -> Box<Self> {
        let partitions = self.partitions.iter();
        Box::new(Self {
            partitions: partitions
                .map(|(key, followed)| (*key, followed.fork(u64::MAX)))
                .collect(),
            is_protected: false,
            latest_ms: self.latest_ms,
            ..Self::new(self.remote.store.another())
        })
    }

    /// The store has this point of the cluster, so it may evict the tiers of the point.
    pub(crate) fn on_point(&mut self, catalog: &Catalog) {
        for followed in self.partitions.values_mut() {
            if let Some(tier) = catalog.tier_of(followed.group) {
                followed.saved_end = followed.saved_end.max(tier.end.get());
            }
        }
    }

    /// Reads the tiers as a catalog has them. A restored node takes them from its logs instead.
    pub(crate) fn objects_of(&self, catalog: &Catalog) -> Result<BTreeSet<String>, Broken> {
        let mut paths = BTreeSet::new();
        for tier in catalog.logs.values().filter_map(|log| log.tier.as_ref()) {
            let needed = self.remote.walk(tier, tier.start.get()..tier.end.get())?;
            paths.extend(needed.into_keys());
        }
        Ok(paths)
    }

    fn follow(&mut self, topic: &Topic, number: usize) -> PartitionKey {
        let key = PartitionKey {
            topic: topic.id.0,
            number,
        };
        let followed = self.partitions.entry(key).or_insert_with(|| Followed {
            topic: topic.name.clone(),
            ..Followed::default()
        });
        followed.group = topic.partitions[number].group;
        key
    }

    fn of_group(&self, group: GroupId) -> Option<&Followed> {
        let mut all = self.partitions.values();
        all.find(|followed| followed.group == group)
    }
}

impl World {
    pub(in crate::nodes) fn prepare_tiers(&mut self, plan: &Plan) {
        self.prepare_backups(plan);
        self.tiers = Some(Box::new(Tiers::new(self.backups().store.direct())));
        if has_long_outage(plan.seed) {
            self.plan_long_outage();
        }
        if self.random.per_mille(400) {
            // Otherwise few runs would last until the points that a borrower needs have expired.
            self.backups().rival = Rival::new(Some(Author::Restored));
            self.agents().config.retention = Some(Duration::from_secs(4));
        }
        self.within(6_000, TierEvent::Switch.into());
        self.within(500, TierEvent::Write.into());
        self.within(500, TierEvent::Read.into());
    }

    pub(crate) fn on_tier_event(&mut self, event: &TierEvent) -> Result<(), Broken> {
        match event {
            TierEvent::Write => self.write_dated_batch(),
            TierEvent::Switch => self.switch_tier(),
            TierEvent::BeginOutage => self.begin_outage(),
            TierEvent::MoveInOutage => self.move_in_outage(),
            TierEvent::Read => self.sample_tiers()?,
        }
        Ok(())
    }

    /// Reads the batches of a plan that are in a tier.
    pub(in crate::nodes) fn fill_from_tier(
        &self,
        plan: &mut FetchPlan<Disk>,
    ) -> Result<(), Broken> {
        let tiers = self.tiers.as_ref();
        tiers.map_or(Ok(()), |tiers| tiers.remote.fill(plan))
    }

    /// The store may lack the records before this offset, also for a replica that has not learned of their deletion.
    pub(in crate::nodes) fn known_start(&self, group: GroupId) -> u64 {
        let followed = self.tiers.as_ref().and_then(|tiers| tiers.of_group(group));
        followed.map_or(0, |followed| followed.start)
    }

    /// A client requests the deletion of the records before this offset.
    pub(in crate::nodes) fn allow_trim(&mut self, group: GroupId, offset: u64) {
        let all = self
            .tiers
            .iter_mut()
            .flat_map(|tiers| tiers.partitions.values_mut());
        for followed in all.filter(|followed| followed.group == group) {
            followed.deletable_end = followed.deletable_end.max(offset);
        }
    }

    /// A node applies retention as of this time.
    pub(in crate::nodes) fn allow_retention(&mut self, now_ms: i64) {
        if let Some(tiers) = &mut self.tiers {
            tiers.latest_ms = tiers.latest_ms.max(now_ms);
        }
    }
}
