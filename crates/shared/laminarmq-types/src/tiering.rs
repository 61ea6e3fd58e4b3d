//! What a shard reports about tiers, and the rules for the local records that they have (`docs/adr/0048-tiered-storage.md`).

use crate::ids::NodeId;
use laminarmq_replica::{GroupId, Offset, Tier};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The limits for the local records of a tiered partition. `None`: only the free space limits them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LocalRetention {
    /// Whether the topic is tiered. The limits apply only then.
    pub is_tiered: bool,
    /// See [`Retention::age_ms`](crate::retention::Retention::age_ms).
    pub age_ms: Option<u64>,
    /// See [`Retention::bytes`](crate::retention::Retention::bytes).
    pub bytes: Option<u64>,
}

impl LocalRetention {
    pub fn has_limits(&self) -> bool {
        self.age_ms.is_some() || self.bytes.is_some()
    }
}

/// The tier of a partition in the last restore point, or the one that it has taken over since.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SecuredTier {
    revision: u64,
    /// `None`: no point has the tier yet, so it allows no eviction.
    generation: Option<u64>,
    end: Offset,
    /// See [`Tier::loss_end`].
    loss_end: Offset,
    /// The point has the records from the end of the tier up to here in its copy of the log.
    log_end: Offset,
}

impl SecuredTier {
    pub fn of(tier: &Tier) -> Self {
        Self {
            revision: tier.revision,
            generation: Some(tier.generation),
            end: tier.end,
            loss_end: tier.loss_end,
            log_end: Offset(0),
        }
    }

    #[must_use]
    pub fn with_log_end(self, log_end: Offset) -> Self {
        Self { log_end, ..self }
    }

    /// The end of the point's copy of the log, if the log has skipped that offset since, up to `loss_end`.
    pub fn skipped_log_end(&self, loss_end: Offset) -> Option<Offset> {
        (self.loss_end.max(self.log_end) < loss_end && self.end < self.log_end)
            .then_some(self.log_end)
    }

    /// What a log with this loss gets back from the point. It is for repairs, and allows no eviction.
    #[must_use]
    pub fn after_loss(self, loss_end: Offset) -> Self {
        Self {
            generation: None,
            end: self.skipped_log_end(loss_end).unwrap_or(self.end),
            ..self
        }
    }

    /// For a tier that a restore or a new history has taken over.
    pub fn of_origin(tier: &Tier) -> Self {
        Self {
            generation: None,
            ..Self::of(tier)
        }
    }

    /// The offset up to which this point or an earlier one has had the present tier.
    pub fn end_in(&self, tier: &Tier) -> Offset {
        let end = (self.generation == Some(tier.generation)).then_some(self.end);
        tier.secured_end.max(end.unwrap_or_default())
    }

    pub fn end(&self) -> Offset {
        self.end
    }

    /// Its end, if a repair has dropped records before that from the present tier. `untiered` are the offsets of the log that follow
    /// the present tier.
    pub fn repair_end(&self, untiered: Range<Offset>) -> Option<Offset> {
        (untiered.start < self.end && self.end <= untiered.end).then_some(self.end)
    }

    /// Whether a log whose tier has this revision has lost a later one, and must take that of the point.
    pub fn is_lost_in(&self, revision: u64) -> bool {
        self.revision > revision
    }
}

/// Whether the store still has the objects of the tiers. Records whose objects may be lost are not evicted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum TierCheck {
    /// Nothing is known since the start of the process.
    #[default]
    Pending,
    /// The store has been unreachable since then. That allows evictions, because producers need them to outlast an outage.
    Postponed,
    /// The store has rejected the backup, lacks its last point or differs between the nodes, and the tiers have not been checked since.
    Needed,
    Done(CheckedTiers),
}

/// The exceptions that a check of the tiers has found.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct CheckedTiers {
    /// For each tier with lost objects: the offset after the last record that it may lack.
    pub lost_ends: BTreeMap<GroupId, Offset>,
    /// The tiered partitions that were not in the checked point.
    pub unchecked: BTreeSet<GroupId>,
}

impl TierCheck {
    /// A check without exceptions.
    pub fn passed() -> Self {
        Self::Done(CheckedTiers::default())
    }

    /// Takes the check of the backup's leader, unless that has started recently and knows less.
    pub fn update(&mut self, announced: Self) {
        if matches!(announced, Self::Needed | Self::Done(_)) || *self == Self::Pending {
            *self = announced;
        }
    }

    /// Whether the store responds, and has shown that it may lack objects.
    pub fn has_sign_of_loss(&self) -> bool {
        match self {
            Self::Needed => true,
            Self::Done(tiers) => !tiers.lost_ends.is_empty(),
            Self::Pending | Self::Postponed => false,
        }
    }

    /// The offset before which the tier of this partition may lack records.
    pub fn doubtful_end(&self, group: GroupId) -> Offset {
        match self {
            Self::Done(tiers) if !tiers.unchecked.contains(&group) => {
                tiers.lost_ends.get(&group).copied().unwrap_or_default()
            }
            Self::Postponed => Offset(0),
            Self::Pending | Self::Needed | Self::Done(_) => Offset(u64::MAX),
        }
    }
}

/// How much a node needs the space of evictable records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Eviction {
    /// Each partition evicts the oldest quarter of its evictable segments.
    Oldest,
    All,
    /// Each partition evicts its oldest segments until they have this size.
    Bytes(u64),
}

/// How well the nodes reach the store of the tiers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StoreState {
    /// Whether rounds write no point. The local records may be the only copy then, so only a nearly full disk evicts.
    pub is_failing: bool,
    /// The nodes that cannot reach it, although others can. They hand their leaderships over.
    pub cut_off: Arc<[NodeId]>,
}

/// The tier of one replica, and the records that follow it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TierReport {
    /// The committed tier. It is empty if there is none.
    pub tier: Arc<Tier>,
    /// Whether the replica leads, and knows what is committed.
    pub leads: bool,
    /// Whether the replica knows a leader. Without one, nothing can be evicted.
    pub has_leader: bool,
    /// The first offset on the disk.
    pub local_start: Offset,
    /// The first offset that the tier lacks.
    pub next_offset: Offset,
    pub last_stable_offset: Offset,
    /// The size of the local entries from `next_offset` on.
    pub pending_bytes: u64,
    /// Whether a sealed segment has some of them.
    pub has_pending_segment: bool,
    /// The size of the local entries that may be evicted now, and whose space that would free.
    pub evictable_bytes: u64,
    /// The size of the others.
    pub pinned_bytes: u64,
    /// Whether the [`TierCheck`] allows no eviction.
    pub has_only_copy: bool,
    /// Whether consumers wait for the tier of the last point.
    pub awaits_tier: bool,
    /// Whether it is a mirror that cannot tell if the last point has later records, for example because its log is empty.
    pub has_unknown_end: bool,
}

impl TierReport {
    /// The offsets that the tier can take.
    pub fn untiered(&self) -> Range<Offset> {
        self.next_offset..self.last_stable_offset
    }

    /// The offset up to which the tier must get records back from the last point.
    pub fn repair_end(&self, secured: SecuredTier) -> Option<Offset> {
        secured
            .after_loss(self.tier.loss_end)
            .repair_end(self.untiered())
    }

    /// Whether the log may have gaps after the tier, where it has lost records.
    pub fn has_untiered_loss(&self) -> bool {
        self.next_offset < self.tier.loss_end
    }
}
