//! Checks that the objects of points exist and have their sizes, with one list and without reading them.

use super::folder::History;
use crate::error::BackupError;
use crate::format::names::{DATA, ObjectId};
use crate::limits::DOWNLOADS_MAX;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

pub(crate) struct Inventory<'a> {
    history: &'a History,
    /// In bytes.
    sizes: BTreeMap<ObjectId, u64>,
}

/// Consecutive points that cannot be restored as a whole.
pub(crate) struct DamagedPoints {
    pub(crate) numbers: RangeInclusive<u64>,
    pub(crate) error: BackupError,
}

impl<'a> Inventory<'a> {
    /// Lists the objects of the points from `first` on.
    pub(crate) async fn list(history: &'a History, first: u64) -> Result<Self, BackupError> {
        let mut sizes = BTreeMap::new();
        let mut listed = history.objects_in(DATA, first);
        while let Some(object) = listed.try_next().await? {
            sizes.extend(ObjectId::parse(&object.name).map(|id| (id, object.bytes)));
        }
        Ok(Self { history, sizes })
    }

    /// The size of the objects that were written for these points.
    pub(crate) fn bytes_of(&self, points: &RangeInclusive<u64>) -> u64 {
        let objects = self
            .sizes
            .iter()
            .filter(|(id, _)| points.contains(&id.point));
        objects
            .map(|(_, bytes)| *bytes)
            .fold(0, u64::saturating_add)
    }

    /// Those of these objects that are missing or too short. A list may be wrong, so a read of their last byte decides.
    pub(crate) async fn lost(
        &self,
        objects: Vec<(ObjectId, u32)>,
    ) -> Result<BTreeMap<ObjectId, BackupError>, BackupError> {
        let mut doubtful = objects;
        doubtful.retain(|(id, bytes)| self.sizes.get(id) != Some(&u64::from(*bytes)));
        let reads = Vec::from_iter(
            doubtful
                .into_iter()
                .map(|(id, bytes)| self.read_last_byte(id, bytes.into())),
        );
        let lost: Vec<_> = stream::iter(reads)
            .buffered(DOWNLOADS_MAX)
            .try_collect()
            .await?;
        Ok(lost.into_iter().flatten().collect())
    }

    async fn read_last_byte(
        &self,
        id: ObjectId,
        bytes: u64,
    ) -> Result<Option<(ObjectId, BackupError)>, BackupError> {
        let path = self.history.id.data(id);
        match self
            .history
            .read_sealed(&path, bytes.saturating_sub(1)..bytes)
            .await
        {
            Ok(last) => Ok(last.is_empty().then_some((id, BackupError::Altered(path)))),
            Err(error) if error.is_damage() => Ok(Some((id, error))),
            Err(error) => Err(error),
        }
    }

    /// Loads a point, and checks its objects. If one is lost, so are all points since the one that it was written for.
    pub(crate) async fn find_damage(
        &self,
        number: u64,
    ) -> Result<Option<DamagedPoints>, BackupError> {
        let objects = match self.history.load(number).await {
            Ok(point) => point.catalog.sized_objects().collect(),
            Err(error) if error.is_damage() => {
                return Ok(Some(DamagedPoints {
                    numbers: number..=number,
                    error,
                }));
            }
            Err(error) => return Err(error),
        };
        let oldest = self.lost(objects).await?.pop_first();
        Ok(oldest.map(|(id, error)| DamagedPoints {
            numbers: id.point.min(number)..=number,
            error,
        }))
    }
}
