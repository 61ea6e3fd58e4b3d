//! Has the store lose objects of tiers for a while, so that the agents repair them.

use laminarmq_backup::{BackupError, TierDamage};
use laminarmq_replica::Offset;

use crate::clock::Time;
use crate::nodes::backup::host::StableRead;
use crate::nodes::world::World;

impl World {
    /// Loses the run of a local record, or a page above it, and has a consumer report that. The first local record is preferred, because
    /// its objects may also have evicted records.
    pub(crate) fn lose_tier_object(&mut self, until: Time) {
        let id = self.random.pick(&self.ids);
        let has_agent = self
            .engine(id)
            .is_some_and(|engine| engine.backup.is_some());
        let Some(tiers) = self.tiers.as_ref().filter(|_| has_agent) else {
            return;
        };
        let candidates = Vec::from_iter(tiers.partitions.values().filter_map(|followed| {
            let replica = self.replica(id, followed.group)?;
            let (tier, local_start) = (replica.tier()?.clone(), replica.local_start_offset());
            let is_partly_evicted = tier.start < local_start && local_start < tier.end;
            is_partly_evicted.then_some((followed.group, tier, local_start.get()))
        }));
        if candidates.is_empty() {
            return;
        }
        let (group, tier, local_start) = self.random.pick(&Vec::from_iter(&candidates));
        let distance = self.random.below(tier.end.get() - local_start);
        let offset = local_start + self.random.pick(&[0, 0, distance]);
        // The replica may be behind, or its topic deleted.
        let Ok(needed) = tiers.remote.walk(tier, offset..offset + 1) else {
            return;
        };
        let path = self.random.pick(&Vec::from_iter(needed.keys())).clone();
        self.note(format_args!("the store loses {path} until {until:?}"));
        self.backups().store.lost_until.insert(path.clone(), until);
        let error = BackupError::TierDamaged {
            path,
            start: Offset(offset),
            end: Offset(offset + 1),
            damage: self
                .random
                .pick(&[TierDamage::Missing, TierDamage::Altered]),
        };
        self.process(id).report_tier_damage(*group, error);
        if let Some(tiers) = &mut self.tiers {
            tiers.repaired_ends.insert(*group, tier.end);
        }
    }

    /// Some reads of the records that a repair uploads again fail, so that the agent takes them from the earlier objects.
    pub(crate) fn meets_corruption(&mut self, read: &StableRead) -> bool {
        let tiers = self.tiers.as_ref();
        let end = tiers.and_then(|tiers| tiers.repaired_ends.get(&read.group));
        let is_corrupt = end.is_some_and(|end| read.query.offset < *end)
            && !self.is_calm()
            && self.random.per_mille(300);
        self.counts.corrupt_repair_reads += u64::from(is_corrupt);
        is_corrupt
    }
}
