//! The tiers that a restore or a new history has taken over. Until a point has such a tier, a partition that loses it gets it from here.

use crate::error::BackupError;
use crate::format::document;
use crate::format::names::{ORIGINS, ObjectId};
use crate::history::folder::History;
use crate::limits::{CHAIN_POINTS_MAX, MARK_PARTS_MAX};
use laminarmq_replica::{GroupId, Tier};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub type TiersByGroup = BTreeMap<GroupId, Arc<Tier>>;

impl History {
    /// Call it before the partitions take records. The objects stay as long as the marks for this point do.
    pub async fn write_origins(
        &self,
        point: u64,
        random: u64,
        tiers: TiersByGroup,
    ) -> Result<(), BackupError> {
        for (number, some) in (0..).zip(split(tiers, MARK_PARTS_MAX)) {
            let random = random.wrapping_add(number);
            let path = self.id.origin(ObjectId { point, random });
            self.create(&path, document::encode(&some)).await?;
        }
        Ok(())
    }

    /// An object that cannot be used is left out, because it must not stop the point that replaces it.
    pub(crate) async fn read_origins(&self) -> Result<TiersByGroup, BackupError> {
        let mut tiers = TiersByGroup::new();
        for id in self.origins().await? {
            let path = self.id.origin(id);
            let decode = |content: bytes::Bytes| {
                document::decode::<TiersByGroup>(&content).ok_or(BackupError::Altered(path.clone()))
            };
            match self.read(&path, 0).await.and_then(decode) {
                Ok(some) => tiers.extend(some),
                Err(error @ BackupError::Store(_)) => return Err(error),
                // It has expired since the list.
                Err(BackupError::Missing(_)) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot read a list of restored tiers; the next complete point replaces it");
                }
            }
        }
        Ok(tiers)
    }

    /// The tiers of the last point up to this one that can be loaded, at most one chain back.
    pub(crate) async fn last_tiers(&self, newest: u64) -> Result<TiersByGroup, BackupError> {
        for number in (1..=newest).rev().take(CHAIN_POINTS_MAX) {
            match self.load(number).await {
                Ok(point) => return Ok(point.catalog.into_tiers()),
                Err(error) if error.is_damage() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(TiersByGroup::new())
    }

    pub(crate) async fn origins(&self) -> Result<BTreeSet<ObjectId>, BackupError> {
        self.names_in(ORIGINS, 0, ObjectId::parse).await
    }
}

/// Each result has at most this number of pages and sources, or a single tier.
fn split(tiers: TiersByGroup, parts_max: usize) -> Vec<TiersByGroup> {
    let mut objects = Vec::<TiersByGroup>::new();
    let mut parts = 0;
    for (group, tier) in tiers {
        let added = tier.pages.len() + tier.sources.len();
        parts += added;
        match objects.last_mut().filter(|_| parts <= parts_max) {
            Some(last) => drop(last.insert(group, tier)),
            None => {
                objects.push(TiersByGroup::from([(group, tier)]));
                parts = added;
            }
        }
    }
    objects
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_replica::{Offset, TierOwner, TierSource};

    #[test]
    fn no_object_has_more_parts_than_the_limit() {
        let source = TierSource {
            owner: TierOwner {
                history: 1,
                topic: [0; 16],
                partition: 0,
                generation: 0,
            },
            key_id: None,
            end: Offset(1),
            clip: None,
        };
        let tiers = (0..).zip([2, 2, 1, 3, 1, 9]).map(|(group, parts)| {
            let tier = Tier {
                sources: vec![source; parts],
                ..Tier::default()
            };
            (GroupId(group), Arc::new(tier))
        });
        let objects = split(tiers.collect(), 4);
        assert_eq!(
            Vec::from_iter(objects.iter().map(BTreeMap::len)),
            [2, 2, 1, 1]
        );
        assert!(split(TiersByGroup::new(), 4).is_empty());
    }
}
